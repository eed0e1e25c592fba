/**
 * Restarts k0s on one node at a time, so that its kubelet loads the cluster's worker profile. A valid profile can still
 * make the kubelet exit, so the phase stops at the first kubelet that does not run with it.
 */
import type { NodeAnswer } from "../../../api/wire.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { orderVipHolderLast } from "../../engine/order.ts";
import type { Run } from "../../engine/run.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { interruptedFailure } from "../session.ts";
import type { PlannedMachine, WorkerProfilePhase } from "../model.ts";

const INTERVAL_MS = 3_000;
/** A controller publishes the profile once it is the leader, which may take a minute. */
const PUBLISH_TIMEOUT_MS = 2 * 60_000;
const START_TIMEOUT_MS = 3 * 60_000;
/** A kubelet may respond for a few seconds before a setting makes it exit. */
const STABLE_MS = 15_000;

const unitOf = (node: PlannedMachine) => (runsControlPlane(node) ? "k0scontroller" : "k0sworker");

/** A node that cannot reach the cluster reports no profile. */
async function readProfile({ client }: PlannedMachine): Promise<NodeAnswer["workerProfile"]> {
  const response = await client.get("/v1/node");
  return response.ok ? response.value.json.workerProfile : undefined;
}

async function waitUntilPublished({ context: { clock, io } }: Run, nodes: readonly PlannedMachine[]): Promise<boolean> {
  const witnesses = nodes.filter(({ status }) => status.workerProfile !== undefined).slice(0, 3);
  if (witnesses.length === 0) return false;
  const isNew = async (node: PlannedMachine): Promise<boolean> =>
    ![undefined, node.status.workerProfile?.digest].includes((await readProfile(node))?.digest);
  const polling = { intervalMs: INTERVAL_MS, timeoutMs: PUBLISH_TIMEOUT_MS, signal: io.signal };
  const isPublished = await pollUntil(clock, polling, async () =>
    (await mapConcurrently(witnesses, isNew)).includes(true),
  );
  if (!isPublished && !io.signal.aborted)
    io.err(
      "warning: the cluster's worker profile has not changed; k0s ignores settings whose names it does not know\n",
    );
  return isPublished;
}

/**
 * Restarts k0s once, as soon as the node reports that it needs to. A k0s that is still starting may already hold the
 * old profile, which shows only when it starts the kubelet.
 */
async function loadProfileOn(
  { context: { clock, io }, report, changes }: Run,
  node: PlannedMachine,
  { mayRestart, oldDigest }: { readonly mayRestart: boolean; readonly oldDigest: string | undefined },
): Promise<Result<unknown, AppError>> {
  let isInDoubt = node.status.workerProfile?.isKubeletRunning === false;
  let restarted: Result<unknown, AppError> | undefined;
  let runningSinceMs: number | undefined;
  const polling = { intervalMs: INTERVAL_MS, timeoutMs: START_TIMEOUT_MS, signal: io.signal };
  const isDone = await pollUntil(clock, polling, async () => {
    const reading = await readProfile(node);
    // A busy node responds with its previous reading.
    const profile = reading?.digest === oldDigest ? undefined : reading;
    const isRunning = profile?.isKubeletRunning === true && profile.notLoaded.length === 0;
    runningSinceMs = isRunning ? (runningSinceMs ?? clock.monotonicMs()) : undefined;
    if (runningSinceMs !== undefined) return !isInDoubt || clock.monotonicMs() - runningSinceMs >= STABLE_MS;
    isInDoubt = true;
    if (mayRestart && restarted === undefined && (profile?.notLoaded.length ?? 0) > 0) {
      report(node.label, "restarting k0s to load the worker profile");
      const response = await node.client.post(`/v1/services/${unitOf(node)}/restart`, {});
      restarted = changes.track(node, "k0s", "restarted", response);
    } else report(node.label, "waiting for the kubelet to run with the worker profile");
    return restarted?.ok === false;
  });
  if (isDone) return restarted ?? ok(undefined);
  if (io.signal.aborted) return interruptedFailure();
  return fail("unhealthy", "timed out waiting for the kubelet to run with the profile", {
    hint: `find the cause with \`cctl logs ${node.client.name} ${unitOf(node)}\``,
  });
}

export async function executeProfileRestarts(run: Run, phase: WorkerProfilePhase): Promise<Result<void, AppError>> {
  if (phase.isChanging) run.report(phase.nodes[0]?.label ?? "", "waiting for k0s to publish the worker profile");
  const isPublished = phase.isChanging && (await waitUntilPublished(run, phase.nodes));
  // A kubelet that was down goes first: an earlier run may have stopped there, and must not go on to break the next one.
  const down = phase.kubelets.filter(({ status }) => status.workerProfile?.isKubeletRunning === false);
  const others = orderVipHolderLast(phase.nodes.filter((one) => !down.includes(one)));
  // Workers go before controllers, because a profile that breaks a worker costs less.
  const ordered = [...down, ...others.toSorted((a, b) => Number(runsControlPlane(a)) - Number(runsControlPlane(b)))];
  const failures = await forEachNode(run, ordered, {
    quorumRetry: { retryForMs: START_TIMEOUT_MS },
    async work(node) {
      const before = node.status.workerProfile;
      if (before !== undefined || (await readProfile(node)) !== undefined) {
        const oldDigest = isPublished ? before?.digest : undefined;
        return loadProfileOn(run, node, { mayRestart: phase.nodes.includes(node), oldDigest });
      }
      // Nothing would show whether this kubelet survives the restart.
      const fix = `to load it, run \`cctl restart ${node.client.name} ${unitOf(node)}\``;
      run.context.io.err(`${node.label}: warning: it does not report its worker profile; ${fix}\n`);
      return ok(undefined);
    },
  });
  return failuresToResult(failures, (label) => `failed to load the worker profile on ${label}`);
}
