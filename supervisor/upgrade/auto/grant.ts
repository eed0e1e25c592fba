/** One run of `corium-upgrade-grant.service` on a controller: it does for workers what plan.ts says, until nothing is left to do now. */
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

type Granting = Omit<Automatic, "upgrades">;

/** A worker that keeps asking must not keep the run from ending. */
const MOST_STEPS = 50;
/** Somebody else was quicker; the next look shows who. */
const OVERTAKEN = new Set(["changed", "no-node", "lease-held"]);

export async function grantTurns(ports: Granting): Promise<Result<void, AppError>> {
  const { host, state, running, signal } = ports;
  const [baseline, document] = [state.baseline.get(), documentReader(state)()?.document];
  if (baseline === undefined || document === undefined) return ok(undefined);
  // The daemon starts that timer before the role may be known, and no worker will ever ask here.
  if (document.role === "single") return host.systemd.stop(GRANT_TIMER);
  // The drain of a run that was killed would be in the way of every operation.
  closeCutOff(state, host.clock.nowMs(), {
    isResetting: false,
    only: ({ kind, requester }) => kind === "drain" && requester.kind === TIMER.kind,
  });
  let controllers = mayBeSeveral(document) ? Infinity : 1;
  for (let steps = 0; steps < MOST_STEPS && !signal.aborted; steps += 1) {
    // The Nodes first: a turn that begins after they were read changes its Node, and what is planned here is then refused.
    const askers = await readAskers(host);
    if (!askers.ok) return askers;
    if (askers.value.length === 0) break;
    const record = await readLeaseRecord(host);
    if (!record.ok) return record;
    if (controllers === Infinity && askers.value.some(({ request }) => request?.newerK0s !== undefined)) {
      const members = await readMembers(host);
      if (members.ok) controllers = members.value.length;
    }
    const isBusy = state.operations.running() !== undefined;
    const own = { name: baseline.hostname.toLowerCase(), k0sVersion: running.k0sVersion, isBusy };
    const step = nextStep(askers.value, { own, controllers, record: record.value, nowMs: host.clock.nowMs() });
    if (step === undefined) break;
    const done = await carryOut(ports, step);
    if (!done.ok && !OVERTAKEN.has(done.error.code)) return done;
  }
  return ok(undefined);
}

async function carryOut(ports: Granting, step: GrantStep): Promise<Result<unknown, AppError>> {
  const { host } = ports;
  if (step.kind === "change") return changeAsker(host, step.node, step.change);
  if (step.kind === "release") return releaseLease(host, step.holder, step.failed);
  if (step.kind === "take") return takeLease(host, step.holder, TURN_MS / 1000);
  const { node, holder, request } = step;
  const { id } = request;
  const begun = await changeAsker(host, node, { answer: { id, state: "draining" } });
  if (!begun.ok) return begun;
  return changeAsker(host, { name: node.name }, { answer: { id, ...(await drain(ports, node.name, holder)) } });
}

async function drain(ports: Granting, name: string, holder: string): Promise<TurnVerdict> {
  const drained = await drainForTurn(ports, name, holder);
  if (!drained.ok) {
    const { reason, error } = drained.error;
    return refused(reason === "drain" ? reason : "controllers", inOneLine(error));
  }
  // Somebody may have deleted it meanwhile.
  const lease = await readLease(ports.host);
  if (!lease.ok) return refused("cluster", inOneLine(lease.error));
  return lease.value?.holder === holder
    ? { state: "granted" }
    : refused("lease", "the Lease was lost during the drain");
}
