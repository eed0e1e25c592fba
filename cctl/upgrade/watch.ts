/** Starts an upgrade operation and follows it to the end. */
import type { BodyOf, PathOf } from "../../api/requests.ts";
import { TRIAL_HEALTH_TIMEOUT_SECONDS } from "../../api/upgrade.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type Operation, isOperationFinished } from "../../api/records.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import {
  formatOperationProgress,
  operationToResult,
  parseOperation,
  createProgressLine,
  sendWriteWithProgress,
} from "../shell/follow.ts";
import { reportLostContact } from "../shell/lost-contact.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import type { UpgradeCommandOptions } from "./model.ts";
import { reconnectTimeoutMs } from "../client/read-stream.ts";

/** The operations that stage a release or start a trial boot. */
export type UpgradeStep = "stageUpgrade" | "applyUpgrade" | "rollbackUpgrade" | "kernelArgsUpgrade";

const RECONNECT_DELAY_MS = 1_000;
/**
 * A machine that hangs or loses power does not close its connections, so a stream that is silent this long is reopened.
 */
const STREAM_IDLE_TIMEOUT_MS = 20_000;

/**
 * Returns how long a node may be unreachable during an upgrade: one boot, a trial that times out without an API, and a
 * second boot.
 */
export const upgradeUnreachableTimeoutMs = ({ trial }: UpgradeCommandOptions): number =>
  (trial.settleSeconds ?? TRIAL_HEALTH_TIMEOUT_SECONDS.usual) * 1000 + 2 * reconnectTimeoutMs;

/**
 * Follows an upgrade operation over a stream. Polling would cost a TLS handshake each time, which slows the upgrade on
 * a small node.
 */
export async function followUpgradeOperation(
  context: CctlContext,
  client: NodeClient,
  id: string,
  unreachableTimeoutMs: number,
): Promise<Result<Operation, AppError>> {
  const { clock, io } = context;
  const show = createProgressLine(context);
  const hint = `run cctl upgrade --status ${client.name} to see the progress, or cctl upgrade on the same nodes to resume watching`;
  let lastContactAtMs = clock.monotonicMs();
  let kind: Operation["kind"] | undefined;
  try {
    for (;;) {
      let last: Operation | undefined;
      const onLine = (line: string): void => {
        last = parseOperation(line) ?? last;
        [kind, lastContactAtMs] = [last?.kind, clock.monotonicMs()];
        show(`${client.label}: ${formatOperationProgress(last)}`);
      };
      const response = await client.stream(
        `/v1/operations/${encodeURIComponent(id)}?follow=true`,
        onLine,
        STREAM_IDLE_TIMEOUT_MS,
      );
      if (last !== undefined && isOperationFinished(last.phase)) return operationToResult(last);
      if (io.signal.aborted) {
        return fail("interrupted", `stopped watching; the operation continues on ${client.label}`, { hint });
      }
      if (!response.ok && response.error.code !== "unreachable") return response;
      if (last === undefined && clock.monotonicMs() - lastContactAtMs > unreachableTimeoutMs) {
        const message = `${client.label} has not responded for ${Math.round(unreachableTimeoutMs / 60_000)} min`;
        return fail("unreachable", message, {
          ...(!response.ok && { cause: stripNodeNameFromError(client.label, response.error) }),
          hint: `check the node's console; ${hint}`,
        });
      }
      if (last === undefined) {
        show(`waiting for ${client.label} to respond again`);
        reportLostContact(context, { client, kind, sinceMs: lastContactAtMs }, unreachableTimeoutMs);
      }
      await clock.sleep(RECONNECT_DELAY_MS, io.signal);
    }
  } finally {
    show(undefined);
  }
}

/** Sends a request and follows the operation that it starts, even if the response is lost. */
export async function startAndFollowUpgradeOperation(
  context: CctlContext,
  client: NodeClient,
  request: { readonly kind: Operation["kind"]; readonly path: PathOf<UpgradeStep>; readonly body: BodyOf<UpgradeStep> },
  unreachableTimeoutMs = reconnectTimeoutMs,
): Promise<Result<unknown, AppError>> {
  const watch = (id: string) => followUpgradeOperation(context, client, id, unreachableTimeoutMs);
  const written = await sendWriteWithProgress(context, client, {
    kind: request.kind,
    write: () => client.post(request.path, request.body),
    follow: (_context, _client, id) => watch(id),
  });
  if (!written.ok || written.value.kind === "operation") return written;
  const { operation } = written.value.answer.json;
  return operation === undefined ? ok(undefined) : watch(operation);
}
