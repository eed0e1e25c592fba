/** The request, dependencies and outcome of an apply. */
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { ApplyAnswer, ErrorBody } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type AppliedConfigBaseline, formatOperationBusyMessage } from "../../state/model.ts";
import type { SecretContents } from "../../config/secrets/secret-content.ts";
import type { Operation, Requester } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { ApplyMode } from "../mode.ts";
import type { ApplyPlan } from "../plan.ts";
import type { CallerConnection } from "../tunnel/caller.ts";
import type { PendingOperatorCa } from "../undo/model.ts";
import type { Result } from "../../lib/core/result.ts";

/** The node's other slot, as long as its release cannot read encrypted Secrets. */
export interface KeylessSlot {
  /** Returns the release's version, or undefined if there is no such slot. */
  readonly find: () => Promise<Result<string | undefined, AppError>>;
  readonly disable: () => Promise<Result<void, AppError>>;
}

export interface ApplyDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir" | "config">;
  readonly state: NodeStateStore;
  /** The version of the running Corium release. */
  readonly version: string;
  readonly parse: (
    text: string,
    nowMs: number,
  ) => { readonly findings: readonly Finding[]; readonly document?: Document };
  readonly timeoutMs?: number;
  /** Absent on a system without slots. */
  readonly keylessSlot?: KeylessSlot | undefined;
  /** Returns the version of the release in the other slot, if there is one. */
  readonly findOtherRelease?: (() => string | undefined) | undefined;
  /** Returns the number of the API connection that was opened last. */
  readonly lastConnection?: () => number;
  /**
   * Replaces the timer of an apply that waits for a decision, and must resolve early when aborted. By default the apply
   * sleeps until its deadline.
   */
  readonly holdFor?: (signal: AbortSignal) => Promise<void>;
}

/** An apply request that the API has already validated. */
export interface ApplyRequest {
  /** The document's text, which is written verbatim to /etc/corium/config.yaml. */
  readonly text: string;
  /** True if the operator takes responsibility for the settings that k0s.patch overrides. */
  readonly acknowledgesPatch: boolean;
  /** The manifest stacks from which objects may be deleted. */
  readonly prune?: readonly string[] | undefined;
  readonly isDryRun: boolean;
  /**
   * True if every controller of the cluster gets the document. The node writes its files and restarts k0s only when
   * confirmed.
   */
  readonly isCoordinated?: boolean;
  /** True if this is one step of a rolling change, applied to the affected nodes one after another. */
  readonly isRollingStep?: boolean;
  /** The new values of rotated secrets. See `ApplyBody.rotate`. */
  readonly rotate?: Readonly<Record<string, string | null>>;
  /**
   * The secret files uploaded with the apply (see `ApplyBody.secrets`). A dry run plans as if they were already on the
   * node.
   */
  readonly secrets?: Readonly<Record<string, string>>;
  /** Defaults to a plain apply. */
  readonly mode?: ApplyMode;
  readonly caller?: CallerConnection;
  /** How long an operator has to confirm the applied change before it rolls back. */
  readonly confirmWithinMs?: number;
  /** If set, the first connection with a certificate from the new CA confirms the change. */
  readonly isConfirmedByConnection?: true;
  readonly requester: Requester;
}

export interface ApplyRefusal {
  readonly kind: "refused";
  readonly status: 400 | 409 | 503;
  readonly body: ErrorBody;
}

export type ApplyOutcome = { readonly kind: "answer"; readonly answer: ApplyAnswer } | ApplyRefusal;

export const applyRefusal = (
  status: 400 | 409 | 503,
  reason: ErrorCode,
  error: string,
  extraFields: Partial<ErrorBody> = {},
): ApplyRefusal => ({
  kind: "refused",
  status,
  body: { error, reason, ...extraFields },
});

export const refusalFromError = (status: ApplyRefusal["status"], error: AppError): ApplyRefusal =>
  applyRefusal(status, error.code, `nothing was changed: ${formatError(error)}`);

export const busyApplyRefusal = (running: Pick<Operation, "id" | "kind" | "phase">): ApplyRefusal =>
  applyRefusal(409, "busy", formatOperationBusyMessage(running), { operation: running.id });

/** An apply request with the document that the node runs and the one that is proposed. */
export interface ParsedApply extends ApplyRequest {
  readonly baseline: AppliedConfigBaseline;
  readonly running: Document;
  readonly proposal: Document;
  readonly findings: readonly Finding[];
}

/** An apply request that passed all checks, together with its plan. */
export interface PlannedApply extends ParsedApply {
  readonly plan: ApplyPlan;
  readonly answer: ApplyAnswer;
  /** The secret content of both documents. */
  readonly contents: Readonly<Record<"running" | "proposal", SecretContents>>;
  /** The operator CA that the node trusts once the change is confirmed. */
  readonly newCa?: PendingOperatorCa;
}
