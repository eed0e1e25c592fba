import type { Document } from "../config/document.ts";
import type { RenderedFile } from "../kit/rendered.ts";
import { renderUnit } from "../kit/unit-file.ts";

const FOLDER = "/etc/systemd/system";
const COMMENT = "Written by corium from the node's document.";

/**
 * Upgrades come with a later release (docs/adr/0020-upgrade-timer.md). Until then the schedule is kept and the
 * service says, each time, that nothing was looked for: `<4>` is a warning in the journal.
 */
const UPGRADE_NOTICE = "<4>automatic upgrades are not in this release of corium: nothing was looked for";

export function renderTimers(document: Document): readonly RenderedFile[] {
  const { automatic, schedule } = document.upgrades;
  if (automatic === "none") return [];
  const service = renderUnit(COMMENT, [
    ["Unit", [["Description", `Corium upgrades (automatic: ${automatic})`]]],
    [
      "Service",
      [
        ["Type", "oneshot"],
        ["ExecStart", `/bin/echo "${UPGRADE_NOTICE}"`],
      ],
    ],
  ]);
  const timer = renderUnit(COMMENT, [
    ["Unit", [["Description", "Corium upgrades, as the document schedules them"]]],
    ["Timer", [["OnCalendar", schedule]]],
    ["Install", [["WantedBy", "timers.target"]]],
  ]);
  return [
    { path: `${FOLDER}/corium-upgrade.service`, mode: 0o644, content: service },
    { path: `${FOLDER}/corium-upgrade.timer`, mode: 0o644, content: timer },
  ];
}

/** The timer units among these files. */
export const timersIn = (files: readonly { readonly path: string }[]): readonly string[] =>
  files.flatMap(({ path }) =>
    path.startsWith(FOLDER) && path.endsWith(".timer") ? path.slice(FOLDER.length + 1) : [],
  );
