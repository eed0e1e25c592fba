/**
 * Handles the changes that the `cctl ui` page can make: planning, applying a shown plan, and confirming or rolling back
 * a pending change.
 */
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import {
  pendingChangeFromOutcome,
  confirmPendingChange,
  refuseIfChangePending,
  waitForApplyPendingOrDone,
  rollBackPendingChange,
} from "../actions/confirm.ts";
import { prepareCopyStep } from "../applications/single-apply.ts";
import { followOperation, sendWriteWithProgress } from "../shell/follow.ts";
import { formatRecoveryKeyNotice, sendRecoveryKeyIfNeeded } from "../actions/recovery-key.ts";
import { ansiColorizer } from "../output/printable.ts";
import { formatApplyResult, listLockoutRiskFields, formatApplyPlan } from "../output/plan.ts";
import type { UiApplyResult, UiRpcMethods, UiApplyPlan } from "./model.ts";
import type { UiNodeRequestContext } from "./read-node.ts";
import { attachSourceLines } from "./views/findings.ts";
import { ansiToStyledLines } from "./views/lines.ts";
import { sendFirstDocument } from "../actions/first-document.ts";
import type { ChangeOutcome } from "../shell/change.ts";
import type { CctlContext } from "../cli/context.ts";
import { findManagedNodes } from "../store/managed-nodes.ts";
import type { PinnedNode } from "../store/pins.ts";
import { readSeenClusters } from "../store/seen-clusters.ts";
import { keepNodeRecipients } from "../actions/recipients.ts";
import { refuseOldFounder } from "../actions/old-release.ts";

type ChangeHandlers = {
  readonly [Name in "plan" | "apply" | "keep" | "undo"]: (
    visit: UiNodeRequestContext,
    request: UiRpcMethods[Name]["asks"],
  ) => Promise<Result<UiRpcMethods[Name]["gets"], AppError>>;
};

/** A plan that the web UI has shown. The browser refers to it only by ID, so it cannot apply anything else. */
interface ShownPlan {
  readonly id: string;
  readonly body: ApplyBody;
  readonly answer: ApplyAnswer;
}

export function createUiChangeHandlers(): ChangeHandlers {
  /** The most recent plan for each node, keyed by address. */
  const shown = new Map<string, ShownPlan>();
  return {
    async plan({ context, client, seen }, { document, confirmWithin, ownsPatch }) {
      shown.delete(seen.address);
      const checked = checkDocumentOffline(document, { file: "document", nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
      const findings = attachSourceLines(checked.findings, document);
      if (checked.document === undefined || hasErrors(checked.findings))
        return ok({ findings, listing: [], blockedReason: "The document is invalid; nothing was sent to the node." });
      const completed = await keepNodeRecipients(client, document);
      if (!completed.ok) return completed;
      const body = {
        document: completed.value,
        ...(confirmWithin !== "" && { confirmWithin }),
        ...(ownsPatch && { acknowledge: true }),
      };
      const planned = await client.post("/v1/config?dryRun=true", body);
      if (!planned.ok) return planned;
      const answer = planned.value.json;
      const isCurrent = answer.firstBoot && refuseOldFounder(planned.value.headers, body.document);
      if (isCurrent?.ok === false) return isCurrent;
      // Drop the node's warnings that were also found locally, because those are shown above the plan with their source
      // lines.
      const warnings = answer.warnings.filter(
        ({ code, path }) => !checked.findings.some((own) => own.code === code && own.path === path),
      );
      const copies = await prepareCopies({ context, client }, { body, answer });
      if (!copies.ok) return copies;
      const text = formatApplyPlan({ ...answer, warnings }, client.label, ansiColorizer) + copies.value.text;
      const plan: UiApplyPlan = { findings, listing: ansiToStyledLines(text) };
      if (copies.value.error !== undefined)
        return ok({ ...plan, blockedReason: `Use \`cctl apply\`: ${formatErrorOnOneLine(copies.value.error)}` });
      if (answer.status === "unchanged") {
        const noPendingChange = await refuseIfChangePending(client);
        return noPendingChange.ok ? ok(plan) : noPendingChange;
      }
      const guarded = listLockoutRiskFields(answer);
      if (guarded.length > 0 && confirmWithin === "")
        return ok({ ...plan, blockedReason: `Changing ${guarded.join(", ")} could lock you out: ${CHOOSE_TIME}.` });
      const id = context.random.uuid();
      shown.set(seen.address, { id, body, answer });
      const clusterFileWarning = await findClusterFileWarning(context, client.pin);
      return ok({ ...plan, id, ...(clusterFileWarning && { clusterFileWarning }) });
    },
    async apply(visit, { plan: id, typed }) {
      const plan = shown.get(visit.seen.address);
      if (plan?.id !== id)
        return fail("no-plan", "this plan was already applied or replaced, so nothing was changed; create a new plan");
      const confirmed = checkTypedNodeName(visit, typed);
      if (!confirmed.ok) return confirmed;
      shown.delete(visit.seen.address);
      const { context, client } = visit;
      const keyFile = plan.answer.firstBoot && (await sendRecoveryKeyIfNeeded(context, client, plan.body.document));
      if (keyFile?.ok === false) return keyFile;
      const applied = await applyShownPlan(visit, plan);
      if (!applied.ok || keyFile?.value === undefined) return applied;
      const notice = formatRecoveryKeyNotice(client.name, keyFile.value).trimEnd();
      return ok({ ...applied.value, message: `${applied.value.message}\n${notice}` });
    },
    async keep(visit, { operation: id, typed }) {
      const confirmed = checkTypedNodeName(visit, typed);
      return confirmed.ok
        ? toMessage(await confirmPendingChange(visit.context, { client: visit.client, id }))
        : confirmed;
    },
    undo: async ({ client }, { operation: id }) => toMessage(await rollBackPendingChange({ client, id })),
  };
}

async function findClusterFileWarning(context: CctlContext, pin: PinnedNode): Promise<string | undefined> {
  const managed = await findManagedNodes(context, [pin]);
  if (!managed.ok)
    return `Failed to check whether a cluster file manages this node: ${formatErrorOnOneLine(managed.error)}`;
  // A store from `cctl pki issue --to` has no records, but knows which nodes they had.
  const seen = (await readSeenClusters(context.store))[pin.fingerprint];
  return managed.value.length === 0 && seen?.isRecordElsewhere !== true
    ? undefined
    : "A cluster file manages this node. Make the change in that file too, or the next `cctl cluster apply` undoes or refuses it.";
}

const CHOOSE_TIME = 'select a time under "Confirm within" and plan again';

function checkTypedNodeName({ seen: { name } }: UiNodeRequestContext, typed: string): Result<void, AppError> {
  if (typed.trim().toLowerCase() === name.toLowerCase()) return ok(undefined);
  return fail("declined", `the text you typed does not match the node's name, ${name}; nothing was changed`);
}

const prepareCopies = (
  { context, client }: Pick<UiNodeRequestContext, "context" | "client">,
  { body, answer }: Omit<ShownPlan, "id">,
) => prepareCopyStep(context, { client, plan: answer }, { text: body.document ?? "", skipsBackup: false });

async function applyShownPlan(
  { context, client }: UiNodeRequestContext,
  { body, answer }: ShownPlan,
): Promise<Result<UiApplyResult, AppError>> {
  const copies = await prepareCopies({ context, client }, { body, answer });
  if (!copies.ok) return copies;
  if (copies.value.error !== undefined) return err(copies.value.error);
  const copied = await copies.value.execute();
  if (!copied.ok) return copied;
  const write = () =>
    answer.firstBoot !== undefined
      ? sendFirstDocument(client, body, answer)
      : client.post("/v1/config", body, answer.etag === undefined ? {} : { "If-Match": answer.etag });
  const follow = body.confirmWithin === undefined ? followOperation : waitForApplyPendingOrDone;
  const written = await sendWriteWithProgress(context, client, { kind: "apply", write, follow });
  if (!written.ok) {
    return written.error.code === "needs-confirmation"
      ? fail(written.error.code, written.error.message, { hint: CHOOSE_TIME })
      : written;
  }
  const waits = pendingChangeFromOutcome(written.value, answer)?.id;
  if (waits !== undefined)
    return ok({ message: "applied; the node rolls the change back unless you confirm it in time", waits });
  if (written.value.kind === "operation")
    return ok({ message: "the node's response was lost, but the operation succeeded" });
  const applied = written.value.answer.json;
  const outcome =
    applied.operation === undefined ? ok(undefined) : await followOperation(context, client, applied.operation);
  return outcome.ok ? ok({ message: formatApplyResult(applied).trimEnd() }) : outcome;
}

const toMessage = (outcome: Result<ChangeOutcome, AppError>): Result<string, AppError> =>
  outcome.ok ? ok(outcome.value.text.trimEnd()) : outcome;
