/** Explains what a node does by itself when cctl loses contact with it during an operation. */
import type { OperationKind } from "../../api/records.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";

/** A shorter gap is usually a restart of the node's API. */
const REPORT_AFTER_MS = 15_000;

const RESUMES = "after a reboot or a power loss, it resumes the operation by itself";
const ROLLS_BACK = "if it lost power, it rolls back an unfinished or unconfirmed change when it starts again";
const FAILS = "if it lost power, the operation fails, and you can run the command again";
const EXPECTED = "this is expected while it reboots or powers off";

/** These follow `INTERRUPTION_POLICIES` on the node. */
const WHAT_THE_NODE_DOES: Readonly<Record<OperationKind, string>> = {
  install: RESUMES,
  bootstrap: RESUMES,
  renew: RESUMES,
  reset: RESUMES,
  "disk-replace": RESUMES,
  "disk-add": RESUMES,
  apply: ROLLS_BACK,
  render: ROLLS_BACK,
  handover: "if it lost power, it completes the handover or leaves the CNI as it was",
  restore: "if it lost power before the restored cluster responded, it puts its old data back",
  upgrade: "it reboots for the trial, and finishes or rolls back the upgrade by itself",
  reboot: EXPECTED,
  shutdown: EXPECTED,
  "baseline-adopt": FAILS,
  stage: FAILS,
  backup: FAILS,
  "addon-remove": FAILS,
  defrag: FAILS,
  "certificate-renew": FAILS,
  "volume-restore": FAILS,
  drain: FAILS,
  enroll: FAILS,
};

export interface LostContact {
  readonly client: Pick<NodeClient, "label" | "name">;
  /** Undefined if the node has not reported the operation yet. */
  readonly kind: OperationKind | undefined;
  /** When the node last responded, by the monotonic clock. */
  readonly sinceMs: number;
  /** The cctl command that shows the result, if that is not `operations`. */
  readonly command?: string;
}

const formatResultCommand = ({ client, command = "operations" }: LostContact): string =>
  `\`cctl ${command} ${client.name}\``;

const describeNextSteps = ({ kind }: LostContact): string =>
  `the node goes on without cctl${kind === undefined ? "" : `; ${WHAT_THE_NODE_DOES[kind]}`}`;

/** Reports once that a node has stopped responding, what it does by itself, and how long cctl waits. */
export function reportLostContact({ clock, notify }: CctlContext, lost: LostContact, waitMs: number): void {
  if (clock.monotonicMs() - lost.sinceMs < REPORT_AFTER_MS) return;
  const lines = [
    `lost contact with ${lost.client.label}; waiting up to ${Math.round(waitMs / 60_000)} min for it`,
    describeNextSteps(lost),
    `you can press Ctrl-C, and see the result later with ${formatResultCommand(lost)}`,
  ];
  notify(lines.map((line) => escapeControlChars(line)).join("\n  "));
}

/** Returns the error for a node that did not come back. */
export const lostContactError = (message: string, lost: LostContact, { code, message: reason }: AppError): AppError =>
  appError("unreachable", message, {
    cause: appError(code, reason),
    details: [describeNextSteps(lost)],
    hint: `check the node's power and network, then see the result with ${formatResultCommand(lost)}`,
  });
