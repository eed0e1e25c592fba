/** A worker's way to its turn: it may neither take the Lease nor evict pods, so it asks the controllers to (grant.ts). */
import type { Listed } from "../../../lib/bundle/index-model.ts";
import { compareK0s } from "../../../lib/bundle/index-select.ts";
import type { TurnAnswer } from "../../../k0s/cluster/model.ts";
import { postRequest, readAnswer } from "../../../k0s/cluster/requests.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { type Automatic, type Obstacle, postpone } from "./model.ts";
import { writeTurn } from "./turn.ts";

const LOOK_MS = 10_000;
/** Each controller looks every minute, or every second one with the API off. */
const ANSWER_MS = 5 * 60_000;
/** From the request, with a drain of ten minutes. No later grant is taken, so the Lease outlasts the trial whatever the clocks say. */
const GRANT_MS = 20 * 60_000;

/** Afterwards the cluster can do without this worker. However it ends, `handOverTurn` has to follow. */
export async function askForTurn(
  automatic: Automatic,
  node: string,
  { version, k0sVersion }: Listed,
): Promise<Result<void, Obstacle>> {
  const { host, running, signal } = automatic;
  // Without a cluster to ask there is nothing that would have to be taken back.
  const known = await readAnswer(host, node);
  if (!known.ok) return postpone("cluster", known.error);
  const noted = await writeTurn(automatic, {
    holder: `the timer of ${node}`,
    trial: { role: "worker", node, version },
  });
  if (!noted.ok) return postpone("start", noted.error);
  const id = Buffer.from(host.random.bytes(8)).toString("hex");
  const newerK0s = compareK0s(k0sVersion, running.k0sVersion) > 0 ? k0sVersion : undefined;
  const askedMs = host.clock.monotonicMs();
  const asked = await postRequest(host, node, { id, version, newerK0s });
  if (!asked.ok) return postpone("cluster", asked.error);
  let answer: TurnAnswer | undefined;
  while (host.clock.monotonicMs() - askedMs < (answer?.state === "draining" ? GRANT_MS : ANSWER_MS)) {
    await host.clock.sleep(LOOK_MS, signal);
    if (signal.aborted) return postpone("late", appError("stopped", "the timer was stopped"));
    const read = await readAnswer(host, node);
    if (read.ok && read.value?.id === id) answer = read.value;
    if (answer?.state === "granted") return ok(undefined);
    if (answer?.state === "refused") return postpone(answer.reason, appError("refused", answer.message));
  }
  return postpone("controllers", silenceAfter(answer, k0sVersion));
}

function silenceAfter(answer: TurnAnswer | undefined, k0sVersion: string): AppError {
  if (answer?.state === "draining") return appError("cut", "the controller that drains this worker has fallen silent");
  const who =
    answer?.state === "seen"
      ? `not every controller has said that it has k0s ${k0sVersion}, only ${answer.by.join(", ")}`
      : "no controller has given this worker a turn";
  return appError("unanswered", `${who} within ${ANSWER_MS / 60_000} min`, {
    hint: "one that is down, busy, or of a release that gives no turns does not answer; cctl upgrade needs no turn",
  });
}
