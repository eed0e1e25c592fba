/**
 * Implements one run of `corium-upgrade-grant.service` on a controller. It executes the steps that plan.ts chooses for
 * the workers' upgrade requests until none is left.
 */
import { mayBeSeveral } from "../../../apply/cluster-content.ts";
import { readMembers } from "../../../k0s/cluster/ask.ts";
import { readLease, readLeaseRecord, releaseLease, takeLease } from "../../../k0s/cluster/lease.ts";
import type { TurnVerdict } from "../../../k0s/cluster/model.ts";
import { changeAsker, readAskers } from "../../../k0s/cluster/requests.ts";
import { type AppError, inOneLine } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { closeCutOff } from "../../../state/runner.ts";
import { documentReader } from "../../node/known-document.ts";
import { GRANT_TIMER } from "./grant-watch.ts";
import { type Automatic, TIMER } from "./model.ts";
import { type GrantStep, nextStep, refused, TURN_MS } from "./plan.ts";
import { drainForTurn } from "./turn.ts";

type GrantPorts = Omit<Automatic, "upgrades">;

/** This limit stops a worker that keeps asking from keeping the run alive forever. */
const MAX_STEPS = 50;
/** These error codes mean that another node acted first. The next iteration reads the new state. */
const LOST_RACE_CODES = new Set(["changed", "no-node", "lease-held"]);

export async function grantTurns(ports: GrantPorts): Promise<Result<void, AppError>> {
  const { host, state, running, signal } = ports;
  const [baseline, document] = [state.baseline.get(), documentReader(state)()?.document];
  if (baseline === undefined || document === undefined) return ok(undefined);
  // The daemon starts the grant timer before the role may be known. No worker will ever ask a single node, so stop the
  // timer.
  if (document.role === "single") return host.systemd.stop(GRANT_TIMER);
  // Close the drain of a killed earlier run, which would block every other operation.
  closeCutOff(state, host.clock.nowMs(), {
    isResetting: false,
    only: ({ kind, requester }) => kind === "drain" && requester.kind === TIMER.kind,
  });
  let controllers = mayBeSeveral(document) ? Infinity : 1;
  for (let steps = 0; steps < MAX_STEPS && !signal.aborted; steps += 1) {
    // Read the Nodes before the Lease. A lock granted after this read changes its Node, so a step planned from stale
    // data is rejected.
    const requesters = await readAskers(host);
    if (!requesters.ok) return requesters;
    if (requesters.value.length === 0) break;
    const record = await readLeaseRecord(host);
    if (!record.ok) return record;
    if (controllers === Infinity && requesters.value.some(({ request }) => request?.newerK0s !== undefined)) {
      const members = await readMembers(host);
      if (members.ok) controllers = members.value.length;
    }
    const isBusy = state.operations.running() !== undefined;
    const own = { name: baseline.hostname.toLowerCase(), k0sVersion: running.k0sVersion, isBusy };
    const step = nextStep(requesters.value, { own, controllers, record: record.value, nowMs: host.clock.nowMs() });
    if (step === undefined) break;
    const result = await executeStep(ports, step);
    if (!result.ok && !LOST_RACE_CODES.has(result.error.code)) return result;
  }
  return ok(undefined);
}

async function executeStep(ports: GrantPorts, step: GrantStep): Promise<Result<unknown, AppError>> {
  const { host } = ports;
  if (step.kind === "change") return changeAsker(host, step.node, step.change);
  if (step.kind === "release") return releaseLease(host, step.holder, step.failed);
  if (step.kind === "take") return takeLease(host, step.holder, TURN_MS / 1000);
  const { node, holder, request } = step;
  const { id } = request;
  const marked = await changeAsker(host, node, { answer: { id, state: "draining" } });
  if (!marked.ok) return marked;
  return changeAsker(host, { name: node.name }, { answer: { id, ...(await drain(ports, node.name, holder)) } });
}

async function drain(ports: GrantPorts, name: string, holder: string): Promise<TurnVerdict> {
  const drained = await drainForTurn(ports, name, holder);
  if (!drained.ok) {
    const { reason, error } = drained.error;
    return refused(reason === "drain" ? reason : "controllers", inOneLine(error));
  }
  // Check the Lease again, because someone may have deleted it during the drain.
  const lease = await readLease(ports.host);
  if (!lease.ok) return refused("cluster", inOneLine(lease.error));
  return lease.value?.holder === holder
    ? { state: "granted" }
    : refused("lease", "the Lease was lost during the drain");
}
