/** One look at one node: its status, and the operation that it is or was in the middle of. */
import { readWaiting } from "../../apply/confirmation.ts";
import type { OperationAnswer, TimeAnswer } from "../../api/wire.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { type Operation, isOver } from "../../state/model.ts";
import { type Client, clientFor } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { describe } from "../client/follow.ts";
import { survey } from "../client/survey.ts";
import { unattended } from "./unattended.ts";
import type { Look, Watched } from "./views/look.ts";

/** A node that takes longer counts as one that does not answer. */
const ANSWER_WITHIN_MS = 30_000;
/** For how long the end of an operation is remembered. */
const END_TOLD_MS = 600_000;

/** Never rejects. `onWarning`: what cctl would have said on a terminal, or that it has nothing to say. */
export async function lookAt(
  context: Context,
  address: string,
  before: Look | undefined,
  onWarning: (text: string | undefined) => void,
): Promise<Look> {
  const now = () => ({ atMs: context.clock.nowMs(), monotonicMs: context.clock.monotonicMs() });
  try {
    let warning: string | undefined;
    const options = { names: [address], withinMs: ANSWER_WITHIN_MS, onWarning: (text: string) => (warning = text) };
    const surveyed = await survey(unattended(context), options);
    onWarning(warning);
    const status = surveyed.ok ? (surveyed.value[0]?.status ?? fail("store", "it is not known any more")) : surveyed;
    if (!status.ok) return { status, watched: before?.watched, ...now() };
    const { node } = status.value;
    const last = before?.watched;
    const isOpen = last !== undefined && !isOver(last.operation.phase);
    const id = node.operation?.id ?? (isOpen ? last.operation.id : undefined);
    const read = id === undefined ? undefined : await readOperation(context, address, id);
    const isKept = last !== undefined && (isOpen ? node.operation !== undefined : now().atMs - last.atMs < END_TOLD_MS);
    return { status: ok(node), watched: read ?? (isKept ? last : undefined), ...now() };
  } catch {
    return { status: fail("protocol", "its status is not understood"), ...now() };
  }
}

async function readOperation(context: Context, address: string, id: string): Promise<Watched | undefined> {
  const client = await clientFor(unattended(context, AbortSignal.timeout(ANSWER_WITHIN_MS)), address);
  if (!client.ok) return undefined;
  const answer = await client.value.get(`/v1/operations/${encodeURIComponent(id)}`);
  if (!answer.ok) return undefined;
  const operation = answer.value.json as OperationAnswer;
  const confirmation = operation.confirmation ?? (await ofEarlierNode(context, client.value, operation));
  return { operation, doing: describe(operation), atMs: context.clock.nowMs(), confirmation };
}

/** Such a node says the time in its message alone, and by its own clock, which may not be this machine's. */
async function ofEarlierNode(
  context: Context,
  client: Client,
  { phase, message = "" }: Operation,
): Promise<Watched["confirmation"]> {
  const waiting = phase === "awaiting-confirmation" ? readWaiting(message) : undefined;
  if (waiting === undefined) return undefined;
  const time = await client.get("/v1/time");
  const nowMs = time.ok ? Date.parse((time.value.json as TimeAnswer).now) : context.clock.nowMs();
  return { leftMs: waiting.untilMs - nowMs, needsNewCa: waiting.needsNewCa };
}
