/** Defines what the table of health checks says about each kind of fault. */
import type { ConfigReason } from "../config.ts";

/** The order in which faults are shown. Causes come before their effects, and outages before warnings. */
export const CHECK_RANKS = [
  "node-state",
  "link",
  "array",
  "filesystem",
  "space",
  "k0s-stopped",
  "quorum",
  "clock",
  "overlay",
  "k0s-blocked",
  "datastore",
  "gateway",
  "membership",
  "dns",
  "kubelet",
  "system-workload",
  "pod-network",
  "declared",
  "workload",
  "warning",
  "backup",
] as const;

/**
 * What a failed check does to `cctl cluster apply`, after the run has made its changes.
 * - `declared`: something in the file is not in force. Every run fails, and `cctl diff -f` reports it.
 * - `always`: the machine does not do its part in the cluster. Every run fails.
 * - `if-new`: the run fails unless the check had failed before it began.
 * - `never`: the fault lies with the site, so the run only warns.
 */
export type ApplyEffect = "declared" | "always" | "if-new" | "never";

/** In `name`, `summary` and `fix`, `{subject}` stands for the fault's subject and `{cause}` for its cause. */
export interface CheckKind {
  /** The check's name in the status and in the metrics. Several kinds may share one, and a released name never changes. */
  readonly name: string;
  /** A sentence for the reference page that says when the check fails. */
  readonly meaning: string;
  /** The node's verdict while the check fails. */
  readonly severity: "degraded" | "unhealthy";
  readonly rank: (typeof CHECK_RANKS)[number];
  /** The fault in a few plain words, to be read out on the phone. It must not change while the fault lasts. */
  readonly summary: string;
  /** The next step, unless the fault has a more specific one. */
  readonly fix: string;
  /** How long the fault must last before the check fails. */
  readonly graceMs: number;
  readonly apply: ApplyEffect;
  /** Where to look for details. It selects a tab of the web UI and a key of the console. */
  readonly area: "status" | "events" | "logs" | "storage" | "volumes" | "network" | "operations";
  /** Set if the cause is a whole sentence, which needs no check name before it in an event or on the console. */
  readonly isSentence?: true;
  /** Set if the console shows the summary in place of the cause. A serial console prints a line again whenever it changes. */
  readonly hasChangingCause?: true;
  /** Set if somebody must act at once. The event is an error, and an alert fires without further delay. */
  readonly isUrgent?: true;
  /** The code of the drift reason that reports the same fault, with the subject as its path. Clients show only the check. */
  readonly driftCode?: ConfigReason["code"];
}
