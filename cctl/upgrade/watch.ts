/** An operation of an upgrade, begun and watched to its end. */
import type { UpgradeBegun } from "../../api/upgrade.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type Operation, isOver } from "../../state/model.ts";
import { SETTLE_SECONDS } from "../../supervisor/upgrade/model.ts";
import type { Client } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { describe, judge, lostForMs, parseOperation, progress, runWrite } from "../client/follow.ts";
import { saidOf } from "../store/pins.ts";
import type { Wish } from "./model.ts";

const AGAIN_MS = 1_000;
/** A machine that hangs or loses power does not close its connections: one that is quiet for so long is made anew. */
const QUIET_MS = 20_000;

/** How long a node may be silent: it boots, its trial runs out without an API, and it boots again. */
export const patienceMs = ({ trial }: Wish): number =>
  (trial.settleSeconds ?? SETTLE_SECONDS.usual) * 1000 + 2 * lostForMs;

/** By a stream: a question costs the node a handshake, which a small one takes from its upgrade. */
export async function watchOperation(
  context: Context,
  client: Client,
  id: string,
  silentForMs: number,
): Promise<Result<Operation, AppError>> {
  const { clock, io } = context;
  const show = progress(context);
  const hint = `cctl upgrade --status ${client.name} says how it stands, and cctl upgrade of the same nodes goes on watching`;
  let heardAtMs = clock.monotonicMs();
  try {
    for (;;) {
      let last: Operation | undefined;
      const onLine = (line: string): void => {
        last = parseOperation(line) ?? last;
        heardAtMs = clock.monotonicMs();
        show(`${client.label}: ${describe(last)}`);
      };
      const answer = await client.stream(`/v1/operations/${encodeURIComponent(id)}?follow=true`, onLine, QUIET_MS);
      if (last !== undefined && isOver(last.phase)) return judge(last);
      if (io.signal.aborted) {
        return fail("interrupted", `no longer watching; ${client.label} goes on by itself`, { hint });
      }
      if (!answer.ok && answer.error.code !== "unreachable") return answer;
      if (last === undefined && clock.monotonicMs() - heardAtMs > silentForMs) {
        const message = `${client.label} has not answered for ${Math.round(silentForMs / 60_000)} min`;
        return fail("unreachable", message, {
          ...(!answer.ok && { cause: saidOf(client.label, answer.error) }),
          hint: `look at its console; ${hint}`,
        });
      }
      if (last === undefined) show(`waiting for ${client.label} to answer again`);
      await clock.sleep(AGAIN_MS, io.signal);
    }
  } finally {
    show(undefined);
  }
}

/** Posts, and watches what the node begins for it, also when the answer is lost. */
export async function runOperation(
  context: Context,
  client: Client,
  request: { readonly kind: Operation["kind"]; readonly path: string; readonly body: object },
  silentForMs = lostForMs,
): Promise<Result<unknown, AppError>> {
  const watch = (id: string) => watchOperation(context, client, id, silentForMs);
  const written = await runWrite(context, client, {
    kind: request.kind,
    write: () => client.post(request.path, request.body),
    follow: (_context, _client, id) => watch(id),
  });
  if (!written.ok || written.value.kind === "operation") return written;
  const { operation } = written.value.answer.json as UpgradeBegun;
  return operation === undefined ? ok(undefined) : watch(operation);
}
