/** Sends the document of `cctl enroll` after the claim, because only a claimed node shows its disks or takes a key. */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sendFirstDocument } from "../actions/first-document.ts";
import { sendRecoveryKeyIfNeeded } from "../actions/recovery-key.ts";
import type { CctlContext } from "../cli/context.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { formatFirstBootPlan } from "../output/first-boot.ts";
import { confirmPlan } from "../shell/change.ts";
import { type PinnedNode, formatNodeNameAndAddress, stripNodeNameFromError } from "../store/pins.ts";
import { readNodeSelector } from "../store/store.ts";

export interface UnsentDocument {
  readonly body: ApplyBody;
  readonly headers: Readonly<Record<string, string>>;
  readonly mayWipe: boolean;
}

/** Lists the entries whose disks the node may erase. */
export const listWipingEntries = ({ install, disks, raid, luks }: Document): readonly string[] => [
  ...(install?.wipe === true ? ["install"] : []),
  ...Object.entries({ disks, raid, luks }).flatMap(([list, entries]) =>
    entries.flatMap(({ name, wipe }) => (wipe ? `${list}[${name}]` : [])),
  ),
];

/** Asks without a plan, because the node would start on a document of its own if it were claimed first. */
export const confirmUnseenWipe = (context: CctlContext, entries: readonly string[]): Promise<Result<void, AppError>> =>
  confirmPlan(context, {
    text: "",
    warning: "this node cannot show its disks first, because a claim without a document would start its own document\n",
    question: `Erase whatever is on the disks of ${entries.join(", ")}`,
    ifDeclined: "the node was not claimed",
  });

/** Shows the disks, and asks unless the plan proves that none of them loses data. */
async function confirmWipe(
  context: CctlContext,
  client: NodeClient,
  { body, headers }: UnsentDocument,
): Promise<Result<ApplyAnswer, AppError>> {
  const planned = await client.post("/v1/config?dryRun=true", body, headers);
  if (!planned.ok) return planned;
  const { firstBoot } = planned.value.json;
  const lines =
    firstBoot === undefined ? ["its release cannot report its disks"] : formatFirstBootPlan(firstBoot, context.paint);
  const isHarmless = firstBoot?.problems.length === 0 && firstBoot.disks.every(({ effect }) => effect !== "erased");
  const agreed = await confirmPlan(context, {
    text: `plan for ${client.label}\n${lines.map((line) => `  ${line}\n`).join("")}`,
    question: isHarmless
      ? undefined
      : `Send the document, and let ${client.label} erase the disks that have wipe: true`,
    ifDeclined: "no disk was written",
  });
  return agreed.ok ? ok(planned.value.json) : agreed;
}

export async function sendDocumentAfterClaim(
  context: CctlContext,
  node: PinnedNode,
  unsent: UnsentDocument,
  file: string,
): Promise<Result<ApplyAnswer, AppError>> {
  const { body, headers, mayWipe } = unsent;
  const send = async (client: NodeClient): Promise<Result<ApiResponse<ApplyAnswer>, AppError>> => {
    const plan = mayWipe ? await confirmWipe(context, client, unsent) : undefined;
    if (plan?.ok === false) return plan;
    const keySent = await sendRecoveryKeyIfNeeded(context, client, body.document);
    if (!keySent.ok) return keySent;
    return plan ? sendFirstDocument(client, body, plan.value, headers) : client.post("/v1/config", body, headers);
  };
  const client = await createNodeClient(context, node.address);
  const applied = client.ok ? await send(client.value) : client;
  if (applied.ok) return ok(applied.value.json);
  const apply = `cctl apply ${await readNodeSelector(context.store, node)} -f ${file}`;
  const { code, message } = applied.error;
  if (code === "declined")
    return fail(code, `claimed ${node.address}, but did not send its document: ${message}`, {
      hint: `to send it, run: ${apply}`,
    });
  return fail(code, `claimed ${node.address}, but failed to send its document`, {
    cause: stripNodeNameFromError(formatNodeNameAndAddress(node), applied.error),
    hint: `fix the cause, then run: ${apply}`,
  });
}
