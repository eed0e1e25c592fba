import type { Document } from "../config/document.ts";
import { DEFAULT_UPGRADE_SCHEDULE } from "../config/schema/upgrades.ts";
import { getAutoUpgradeAction } from "../config/auto-upgrade-action.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { renderUnitFile } from "../lib/core/unit-file.ts";

const UNIT_DIRECTORY = "/etc/systemd/system";
export const UPGRADE_TIMER_UNIT = "corium-upgrade.timer";
const COMMENT = "Written by corium from the node's document.";

/**
 * Without an explicit schedule, each machine gets its own fixed delay within these hours, so that a fleet does not
 * check for upgrades all at once.
 */
export const UPGRADE_JITTER_HOURS = 4;
const JITTER = [
  ["RandomizedDelaySec", `${UPGRADE_JITTER_HOURS}h`],
  ["FixedRandomDelay", "yes"],
] as const;

/**
 * Renders the upgrade timer and its service. `Persistent=` is not set, so a node that was off at the scheduled time
 * does not reboot in the middle of the day (docs/adr/0020-upgrade-timer.md).
 */
export function renderUpgradeTimer({ upgrades }: Document): readonly RenderedFile[] {
  const { schedule } = upgrades;
  if (getAutoUpgradeAction(upgrades) === undefined) return [];
  const service = renderUnitFile(COMMENT, [
    [
      "Unit",
      [
        ["Description", "Corium automatic upgrades"],
        ["ConditionPathExists", ["!/var/lib/corium/reset.json", "!/run/corium/other-board"]],
      ],
    ],
    [
      "Service",
      [
        ["Type", "exec"],
        ["ExecStart", "/usr/bin/corium auto-upgrade"],
        ["ExecStopPost", "/usr/bin/corium auto-upgrade stopped"],
        ["WorkingDirectory", "/"],
        ["Environment", "HOME=/root LC_ALL=C.UTF-8 TMPDIR=/var/lib/corium/tmp"],
        [
          "UnsetEnvironment",
          "BUN_OPTIONS BUN_BE_BUN BUN_INSTALL BUN_CONFIG_FILE NODE_OPTIONS NODE_PATH NODE_EXTRA_CA_CERTS",
        ],
        ["UMask", "0077"],
        ["NoNewPrivileges", "yes"],
      ],
    ],
  ]);
  const timer = renderUnitFile(COMMENT, [
    ["Unit", [["Description", "Corium upgrades, as the document schedules them"]]],
    ["Timer", [["OnCalendar", schedule], ...(schedule === DEFAULT_UPGRADE_SCHEDULE ? JITTER : [])]],
    ["Install", [["WantedBy", "timers.target"]]],
  ]);
  return [
    { path: `${UNIT_DIRECTORY}/corium-upgrade.service`, mode: 0o644, content: service },
    { path: `${UNIT_DIRECTORY}/${UPGRADE_TIMER_UNIT}`, mode: 0o644, content: timer },
  ];
}

/** Returns the names of the timer units among these files. */
export const listTimerUnits = (files: readonly { readonly path: string }[]): readonly string[] =>
  files.flatMap(({ path }) =>
    path.startsWith(UNIT_DIRECTORY) && path.endsWith(".timer") ? path.slice(UNIT_DIRECTORY.length + 1) : [],
  );
