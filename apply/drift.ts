/** Reports drift: the ways in which a node differs from its recorded state. Drift is only reported, never corrected. */
import type { HealthProblem } from "../api/checks/model.ts";
import { formatCauseAndFix } from "../api/checks/report.ts";
import type { ConfigReason, FirewallAnswer } from "../api/wire.ts";
import type { UnitStatus } from "../lib/core/ports.ts";
import { formatRaidMemberCount } from "../raid/report.ts";

export interface ObservedFile {
  readonly path: string;
  readonly is: "as-recorded" | "changed" | "missing" | "unreadable";
  readonly diff?: string;
}

export interface ObservedUnit {
  readonly name: string;
  readonly status: Pick<UnitStatus, "loadState" | "activeState" | "unitFileState" | "hasJob">;
  /** True if the k0s unit runs a different command than it was installed with. */
  readonly isOther?: boolean;
  /** True if a running operation may have stopped the unit or delayed its start. */
  readonly mayBeStopped?: boolean;
}

/** The observed state of a node. An undefined field was not inspected or could not be determined. */
export interface ObservedNodeConfig {
  readonly hostname?: string;
  readonly files: readonly ObservedFile[];
  readonly units: readonly ObservedUnit[];
  readonly arrays: readonly {
    readonly name: string;
    readonly state: string;
    readonly active: number;
    readonly expected: number;
  }[];
  readonly mounts: readonly { readonly path: string; readonly mounted: boolean }[];
  readonly links: readonly { readonly name: string; readonly up: boolean }[];
  readonly firewall?: FirewallAnswer | undefined;
}

const FIREWALL_PROBLEMS = {
  "not-loaded": "rules are not loaded",
  changed: "rules were modified after they were loaded",
} as const;

/** Describes how the kernel's firewall rules are known to differ from the node's, or returns undefined. */
export function findFirewallProblem(firewall: FirewallAnswer | undefined): HealthProblem | undefined {
  if (firewall?.state !== "not-loaded" && firewall?.state !== "changed") return undefined;
  return { code: "firewall-changed", cause: FIREWALL_PROBLEMS[firewall.state] };
}

export function findDriftReasons(
  recorded: { readonly hostname: string },
  found: ObservedNodeConfig,
): readonly ConfigReason[] {
  const reasons: ConfigReason[] = [];
  for (const file of found.files) reasons.push(...fileReason(file));
  for (const unit of found.units) reasons.push(...unitReason(unit));
  for (const { name, state, active, expected } of found.arrays) {
    if (active >= expected && state !== "missing" && state !== "inactive" && state !== "failed") continue;
    const message = `array ${name} is ${state} with ${formatRaidMemberCount({ active, expected })}`;
    reasons.push({ code: "array-changed", message, path: name });
  }
  for (const { path, mounted } of found.mounts) {
    if (!mounted) reasons.push({ code: "mount-changed", message: `${path} is not mounted`, path });
  }
  for (const { name, up } of found.links) {
    const message = `overlay ${name} is down, or its addresses differ from the configured ones`;
    if (!up) reasons.push({ code: "link-changed", message, path: name });
  }
  const firewall = findFirewallProblem(found.firewall);
  if (firewall !== undefined)
    reasons.push({ code: "firewall-changed", message: `firewall ${formatCauseAndFix(firewall)}` });
  if (found.hostname !== undefined && found.hostname !== "" && found.hostname !== recorded.hostname) {
    const message = `the hostname is ${found.hostname}, expected ${recorded.hostname}`;
    reasons.push({ code: "hostname", message });
  }
  return reasons;
}

function fileReason({ path, is, diff }: ObservedFile): readonly ConfigReason[] {
  switch (is) {
    case "as-recorded":
      return [];
    case "changed":
      return [
        {
          code: "file-changed",
          message: `${path} was modified after it was applied`,
          path,
          ...(diff === undefined ? {} : { diff }),
        },
      ];
    case "missing":
      return [{ code: "file-missing", message: `${path} is managed by Corium but is missing`, path }];
    case "unreadable":
      return [{ code: "file-missing", message: `${path} is managed by Corium but cannot be read`, path }];
    default:
      return is satisfies never;
  }
}

/** The systemd states of a unit that is running, starting or restarting, and so was not stopped by anyone. */
const NOT_STOPPED_STATES = new Set(["active", "activating", "reloading", "deactivating"]);

function unitReason(unit: ObservedUnit): readonly ConfigReason[] {
  const [{ name }, difference] = [unit, describeUnitDrift(unit)];
  return difference === undefined ? [] : [{ code: "unit-changed", message: `${name} ${difference}`, path: name }];
}

function describeUnitDrift({ status, isOther, mayBeStopped }: ObservedUnit): string | undefined {
  const { loadState, activeState, unitFileState } = status;
  if (loadState === "not-found") return "is missing";
  if (loadState === "masked") return "is masked";
  if (isOther === true) return "runs a different command than it was installed with";
  if (unitFileState !== "enabled") return `is ${unitFileState || "not enabled"}, expected enabled`;
  return NOT_STOPPED_STATES.has(activeState) || mayBeStopped === true || status.hasJob === true
    ? undefined
    : `is ${activeState}, expected active`;
}
