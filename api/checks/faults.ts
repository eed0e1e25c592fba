/** Reads the failed checks of a status, for everything that shows them or acts on them. */
import type { NodeAnswer } from "../node.ts";
import { CHECK_RANKS, type CheckKind } from "./kind.ts";
import type { HealthCheck, HealthProblem } from "./model.ts";
import { formatCheckName, formatFix, formatSummary } from "./report.ts";
import { CHECK_KINDS, type CheckCode, isCheckCode } from "./table.ts";
import type { ConfigReason } from "../config.ts";

/** A failed check with everything that the table says about it. */
export interface Fault {
  readonly name: string;
  /** Undefined for a check that this release does not know. */
  readonly code: CheckCode | undefined;
  readonly kind: CheckKind;
  readonly subject: string | undefined;
  readonly summary: string;
  readonly cause: string;
  readonly fix: string;
}

/** This stands in for a kind that a later release has added. */
const UNKNOWN_KIND: CheckKind = {
  name: "",
  meaning: "",
  severity: "degraded",
  rank: "warning",
  summary: "",
  fix: "check the node's events for when this started, and `cctl logs NODE` for details",
  graceMs: 0,
  apply: "if-new",
  area: "events",
};

export function toFault(problem: HealthProblem): Fault {
  const { code, subject, cause } = problem;
  const texts = { name: formatCheckName(problem), summary: formatSummary(problem), fix: formatFix(problem) };
  return { code, kind: CHECK_KINDS[code], subject, cause, ...texts };
}

function readFailedCheck({ name, code, subject, message: cause = "failed", summary, fix }: HealthCheck): Fault {
  if (isCheckCode(code)) return { ...toFault({ code, subject, cause, summary, fix }), name };
  const texts = { summary: summary ?? `${name}: ${cause}`, fix: fix ?? UNKNOWN_KIND.fix };
  return { name, code: undefined, kind: UNKNOWN_KIND, subject, cause, ...texts };
}

export const sortCausesFirst = (faults: readonly Fault[]): readonly Fault[] =>
  faults.toSorted((a, b) => CHECK_RANKS.indexOf(a.kind.rank) - CHECK_RANKS.indexOf(b.kind.rank));

/** Lists the node's failed checks, causes before their effects. */
export const listFaults = (node: NodeAnswer): readonly Fault[] =>
  sortCausesFirst(node.health.checks.flatMap((check) => (check.ok ? [] : readFailedCheck(check))));

export const hasFault = (node: NodeAnswer, code: CheckCode): boolean =>
  listFaults(node).some((fault) => fault.code === code);

export const formatFault = ({ name, cause }: Fault): string => `${name}: ${cause}`;

export const DRIFT_FIX =
  "undo the change on the node; `cctl reboot NODE` restores files under /etc, except systemd units";

/** Returns true if a failed check reports the same fault, as one does for a failed array or mount. */
export const isReportedByCheck = ({ code, path }: ConfigReason, checks: readonly HealthCheck[]): boolean =>
  checks.some((check) => {
    if (check.ok) return false;
    const { kind, subject } = readFailedCheck(check);
    return kind.driftCode === code && (path === undefined || path === subject);
  });

/**
 * Returns the drift reasons that no failed check reports. A node of 0.2.2 does not send that list. Its reasons all count
 * as reported if it has as many failed checks that report a drift as it has reasons.
 */
export function listOtherDriftReasons(node: NodeAnswer): readonly string[] {
  const { reasons, otherReasons } = node.config;
  if (otherReasons !== undefined) return otherReasons;
  return listFaults(node).filter(({ kind }) => kind.driftCode !== undefined).length === reasons.length ? [] : reasons;
}
