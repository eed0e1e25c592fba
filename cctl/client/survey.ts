/** A look at several nodes at once: for each its status, or the reason why there is none. Nothing is printed. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type ApiAnswer, clientFor } from "./client.ts";
import type { Context } from "../cli/context.ts";
import { type PinnedNode, eachOnce } from "../store/pins.ts";

export interface Sighting {
  /** What it is called here, or else its address. */
  readonly name: string;
  /** Absent where the store does not know it. */
  readonly pinned?: PinnedNode;
  readonly status: Result<{ readonly node: NodeAnswer; readonly answer: ApiAnswer }, AppError>;
  /** With `--output json`, the line that a command prints of a node that refuses. */
  readonly refusal?: string;
}

export interface SurveyOptions {
  /** Names or addresses; without any, all nodes that are known here. */
  readonly names?: readonly string[];
  /** A node that takes longer counts as unreachable; default: as long as any other call may take. */
  readonly withinMs?: number;
  /** What a command would say on standard error, each text once: that the client certificate ends soon. */
  readonly onWarning?: (text: string) => void;
  /** Each in its turn, as soon as it and those before it are there. */
  readonly onSighting?: (sighting: Sighting, at: number, count: number) => void;
}

/** In the order of the names; all known nodes come by name. Fails only where the store can't be read. */
export async function survey(
  context: Context,
  { names = [], withinMs, onWarning, onSighting }: SurveyOptions = {},
): Promise<Result<readonly Sighting[], AppError>> {
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const warnings = new Set<string>();
  const warn = (text: string): void => {
    if (!warnings.has(text)) onWarning?.(text);
    warnings.add(text);
  };
  const wanted = names.length > 0 ? names : eachOnce(known.value).map(({ address }) => address);
  const looks = wanted.map(async (text) => {
    let refusal = "";
    const io = { ...context.io, out: (line: string) => void (refusal += line), err: warn };
    const sighting = await look({ ...context, io }, text, withinMs);
    return refusal === "" ? sighting : { ...sighting, refusal };
  });
  for (const [at, sighting] of looks.entries()) {
    const seen = await sighting;
    onSighting?.(seen, at, looks.length);
  }
  return ok(await Promise.all(looks));
}

async function look(context: Context, text: string, withinMs: number | undefined): Promise<Sighting> {
  const target = await context.store.resolve(text);
  if (!target.ok) return { name: text, status: target };
  const { pinned } = target.value;
  const name = pinned?.name ?? pinned?.address ?? text;
  const who = { name, ...(pinned === undefined ? {} : { pinned }) };
  const { io } = context;
  const signal = withinMs === undefined ? io.signal : AbortSignal.any([io.signal, AbortSignal.timeout(withinMs)]);
  const client = await clientFor({ ...context, io: { ...io, signal } }, text);
  if (!client.ok) return { ...who, status: client };
  const answer = await client.value.get("/v1/node");
  if (answer.ok) return { ...who, status: ok({ node: answer.value.json as NodeAnswer, answer: answer.value }) };
  const isLate = answer.error.code === "interrupted" && !io.signal.aborted;
  return { ...who, status: isLate ? fail("unreachable", `${client.value.label} does not answer in time`) : answer };
}
