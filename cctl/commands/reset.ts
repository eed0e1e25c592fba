/**
 * Implements `cctl reset`. It shows what will be lost, has the operator type the host name, and follows the reset until
 * the node erases itself.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { ResetAnswer, ResetBody } from "../../api/wire.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import { makeSafetyCopies, planErasureOnNode } from "../erasure/copy.ts";
import { describeErasure, formatErasurePlan, listVolumesErasedByReset } from "../erasure/plan.ts";
import { type ResponseBody, printResponseUnlessText } from "../shell/print-response.ts";
import { resetNode } from "../actions/reset-node.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatPlanSection } from "../output/plan-section.ts";
import { findManagedNodes } from "../store/managed-nodes.ts";
import { type NodeChangePlanner, runNodeChange } from "../shell/change.ts";

export const resetCommand: CctlCommand = {
  words: ["reset"],
  operands: "ADDR",
  summary: "Remove a node from its cluster, erase its state and reboot it unclaimed",
  example: "cctl reset node1 --dry-run",
  flags: [
    { name: "wipe-disks", help: "Also wipe the node's data disks (default: keep them)" },
    { name: "wipe-volumes", help: "Also erase the volumes on the system disk (default: keep them)" },
    NO_BACKUP_FLAG,
    { name: "destroy-cluster", help: "Reset even if this is the only controller or etcd loses quorum" },
    { name: "keep-claim", help: "Keep the claim and the fingerprint, so that the node needs no claim code" },
    { name: "clone", help: "Reset a clone: give it a new machine ID and leave the cluster untouched" },
    { name: "dry-run", help: "Show what would be erased, kept and left unchanged" },
    { name: "confirm", value: "HOSTNAME", help: "Confirm with the node's host name instead of at the prompt" },
  ],
  run: reset,
};

async function reset(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  if (context.hasYesFlag && !args.flags.has("confirm") && !args.flags.has("dry-run"))
    return fail("usage", "--yes is not enough to confirm a reset", {
      hint: "pass --confirm HOSTNAME with the host name of the node to erase",
    });
  return runNodeChange(context, args, planReset);
}

const planReset: NodeChangePlanner = async (client, { flags }, context) => {
  const isDryRun = flags.has("dry-run");
  const body: ResetBody = {
    ...(flags.has("wipe-disks") ? { wipeDisks: true } : {}),
    ...(flags.has("wipe-volumes") ? { wipeVolumes: true } : {}),
    ...(flags.has("keep-claim") ? { keepClaim: true } : {}),
    ...(flags.has("clone") ? { clone: true } : {}),
    ...(flags.has("destroy-cluster") ? { destroyCluster: true } : {}),
  };
  const planned = await client.post("/v1/lifecycle/reset?dryRun=true", body);
  if (!planned.ok) {
    if (isDryRun && context.output === "text") await printPlanWithOverrides(context, client, body, planned.error);
    return err(isDryRun ? wouldBeRefused(planned.error) : planned.error);
  }
  const plan = planned.value.json;
  const erasure = await planErasureOnNode(client, listVolumesErasedByReset(plan), { flags });
  if (!erasure.ok) return erasure;
  const copyLines = formatErasurePlan(erasure.value).map((line) => `${line}\n`);
  // A clone is not the machine that the file names, and a cluster that is destroyed has no member left to do the removal.
  const suggestion = body.clone || body.destroyCluster ? "" : await suggestRemovalByFile(context, client);
  const losesClaim = appError("refused", `${client.label} cannot keep its claim through a reset; nothing was done`, {
    hint: "run the command without --keep-claim, then claim the node with the code on its console",
  });
  const mismatch = `the confirmation does not match the host name ${escapeControlChars(plan.hostname)}; nothing was done`;
  return ok({
    text: formatResetPlan(client.label, plan) + copyLines.join("") + suggestion,
    response: planned.value,
    error: body.keepClaim === true && !plan.keepsClaim ? losesClaim : erasure.value.error,
    question: [`Type ${plan.hostname} to confirm the reset`, ...describeErasure(erasure.value)].join(", and "),
    typed: {
      word: plan.hostname,
      given: flags.get("confirm"),
      ifNoTerminal: NO_TERMINAL_ERROR,
      ifDifferent: appError("declined", mismatch),
    },
    async execute() {
      const copied = await makeSafetyCopies(context, erasure.value);
      if (!copied.ok) return copied;
      const onAccepted = (response: ResponseBody): void => printResponseUnlessText(context, response);
      const done = await resetNode(context, client, { ...body, confirm: plan.hostname }, { onAccepted });
      return done.ok ? ok({ text: formatResetOutcome(client, done.value) }) : done;
    },
  });
};

const NO_TERMINAL_ERROR = appError(
  "declined",
  "a reset needs confirmation and there is no terminal; nothing was done",
  { hint: "pass --confirm HOSTNAME" },
);

const formatResetOutcome = ({ name }: NodeClient, { keepsClaim }: ResetAnswer): string =>
  keepsClaim
    ? `reset: the node reboots, still claimed and with the same fingerprint; give it a document with: cctl apply ${name} --file FILE\n`
    : "reset: the node reboots unclaimed, with a new fingerprint; its console shows the claim code to claim it\n";

async function suggestRemovalByFile(context: CctlContext, { pin }: NodeClient): Promise<string> {
  const managed = await findManagedNodes(context, [pin]);
  const [node] = managed.ok ? managed.value : [];
  if (node === undefined) return "";
  const name = escapeControlChars(node.name);
  return (
    `A cluster file manages ${name}. To drain it, take it out of the cluster and reset it in one step, delete it from the file and run:\n` +
    `  cctl cluster apply -f FILE --remove ${name}\n`
  );
}

/** Maps a refusal's reason code to the request options that override it, and the matching command-line wording. */
const OVERRIDE_BY_REFUSAL = new Map<ErrorCode, readonly [ResetBody, string]>([
  ["last-controller", [{ destroyCluster: true }, "with --destroy-cluster"]],
  ["quorum", [{ destroyCluster: true }, "with --destroy-cluster"]],
  ["other-board", [{ clone: true }, "with --clone"]],
  ["same-board", [{ clone: false }, "without --clone"]],
  ["unreadable", [{ wipeDisks: false }, "without --wipe-disks"]],
]);

const wouldBeRefused = (error: AppError): AppError =>
  OVERRIDE_BY_REFUSAL.has(error.code)
    ? appError(error.code, "the node would refuse a reset with these options", { cause: error })
    : error;

/**
 * Prints the plan that the override flags would give, so the operator can see the loss before consenting to it. Only
 * dry runs are sent.
 */
async function printPlanWithOverrides(
  context: CctlContext,
  client: NodeClient,
  requested: ResetBody,
  refusal: AppError,
): Promise<void> {
  let body = requested;
  const changes: string[] = [];
  for (
    let override = OVERRIDE_BY_REFUSAL.get(refusal.code);
    override !== undefined && !changes.includes(override[1]);
  ) {
    body = { ...body, ...override[0] };
    changes.push(override[1]);
    const planned = await client.post("/v1/lifecycle/reset?dryRun=true", body);
    if (planned.ok) {
      context.io.out(formatResetPlan(`${client.label}, ${changes.join(" and ")}`, planned.value.json));
      return;
    }
    override = OVERRIDE_BY_REFUSAL.get(planned.error.code);
  }
}

export function formatResetPlan(label: string, { erased, kept, left, skipped }: ResetAnswer): string {
  return [
    `reset of ${label}`,
    ...formatPlanSection("erased", erased),
    ...formatPlanSection("kept", kept),
    ...formatPlanSection("left unchanged", left),
    ...formatPlanSection("skipped", skipped),
    "",
  ].join("\n");
}
