/** Finds the machines that `--remove` and `--replace` name, and checks that they can leave. Nothing is changed. */
import type { NodeAnswer, ResetBody } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { findClosestWord } from "../../../config/values/names.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import { createNodeClient } from "../../client/client.ts";
import { type ClusterMember, type Known, type NodeSnapshot, runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { findRecordedPin } from "../../store/cluster-select.ts";
import { withoutPinsOfOtherClusters } from "../../store/other-clusters.ts";
import { type PinnedNode, nodeHasName, stripNodeNameFromError } from "../../store/pins.ts";
import {
  type ClusterSnapshot,
  type Departure,
  type InspectedMachine,
  type PlannedMachine,
  isNamedIn,
  planProblem,
  problemFromError,
} from "../model.ts";
import { MEMBERS_UNKNOWN_HINT, lintPendingChange, listStayingControllers } from "../plan/lint.ts";
import { lintSurvivor } from "../plan/restore.ts";
import { findMemberOfName, findOtherMachineOfName } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";
import { inspectWhenIdle } from "./inspect.ts";

/** Kubernetes reports a Node as Ready for up to about a minute after its kubelet has stopped. */
const MIN_DEATH_WAIT_MS = 90_000;
/** With these errors the machine is off, has been reset or replaced, or waits for the key of its system disk. */
export const SILENT_CODES: readonly AppError["code"][] = ["unreachable", "wrong-peer", "locked"];

/** Lists the members that the file no longer has, or in whose place it has another machine. */
export async function findDepartures(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  members: Known<readonly ClusterMember[]>,
): Promise<Result<readonly Departure[], AppError>> {
  const { request } = session;
  if (request.remove.size + request.replace.size === 0) return ok([]);
  if (!members.ok) {
    // A join that is under way can briefly cost etcd its quorum, and the same command must be able to finish it.
    if (machines.some(({ status, current }) => !status.bootstrapped && current !== undefined)) return ok([]);
    const message = "cannot remove or replace a machine while the cluster's members are unknown";
    return fail("members-unknown", message, { cause: members.error, hint: MEMBERS_UNKNOWN_HINT });
  }
  const replaced = machines.filter(
    (one) =>
      isNamedIn(request.replace, one.machine) &&
      (findOtherMachineOfName(one, members.value) !== undefined ||
        (!one.status.bootstrapped && one.current === undefined && findMemberOfName(one, members.value) !== undefined)),
  );
  const wanted = [
    ...[...request.remove].map((name) => ({ name, flag: "remove" as const })),
    ...replaced.map(({ machine }) => ({ name: machine.name.toLowerCase(), flag: "replace" as const })),
  ];
  const found = await mapConcurrently(wanted, (one) => findDeparture(session, machines, members.value, one));
  const all = collectResults(found);
  return all.ok ? ok(all.value.flat()) : all;
}

/** Returns nothing for a machine that an earlier run has removed, so that the same command can run twice. */
async function findDeparture(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  members: readonly ClusterMember[],
  { name, flag }: Pick<Departure, "name" | "flag">,
): Promise<Result<readonly Departure[], AppError>> {
  const { context, record, cluster, request } = session;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const [recordedName = name, entry] =
    Object.entries(record.get().machines).find(([key]) => key.toLowerCase() === name) ?? [];
  const others = pins.value.filter(({ address, fingerprint }) =>
    machines.every(({ pin }) => pin.fingerprint !== fingerprint && pin.address !== address),
  );
  const recorded = findRecordedPin(others, record.get(), { name: recordedName });
  const namesakes = others.filter((pin) => pin !== recorded && nodeHasName(pin, name));
  const clusterId = machines.find((one) => runsControlPlane(one) && one.status.clusterID)?.status.clusterID;
  // Machines of other sites may have the same name, so it never counts without the cluster's ID or its record.
  const isThisMember = (pin: PinnedNode, { bootstrapped, hostname, clusterID }: NodeAnswer): boolean =>
    bootstrapped &&
    hostname.toLowerCase() === name &&
    (clusterID && clusterId ? clusterID === clusterId : pin === recorded);
  const suspects = [
    ...(recorded === undefined ? [] : [recorded]),
    ...(await withoutPinsOfOtherClusters(context, namesakes, clusterId)),
  ];
  const inspected = await mapConcurrently(suspects, async (pin) => {
    const client = await createNodeClient(context, pin.address);
    return { pin, node: client.ok ? await inspectWhenIdle(session, client.value, name) : client };
  });
  let live: NodeSnapshot | undefined;
  for (const { pin, node } of inspected) {
    if (!node.ok && pin === recorded && !SILENT_CODES.includes(node.error.code))
      return fail(node.error.code, `failed to query ${name} (${pin.address})`, { cause: node.error });
    if (node.ok && isThisMember(pin, node.value.status)) live ??= node.value;
  }
  const member = members.find((each) => each.name === name);
  if (member === undefined && live === undefined) {
    if (entry !== undefined) return ok([]);
    const closest = findClosestWord(
      name,
      members.map((each) => each.name),
    );
    return fail("unknown-node", `cannot remove ${name}: cluster ${cluster.name} has no member of this name`, {
      hint:
        closest === undefined
          ? "leave out --remove to see the members that the file does not list"
          : `did you mean ${closest}?`,
    });
  }
  const pin = live?.client.pin ?? recorded;
  const mesh = live?.status.overlay.find((overlay) => overlay.name === cluster.mesh?.interface);
  const host = entry?.host ?? (pin && getMachineEndpoint(pin)?.host);
  const meshPublicKey = mesh?.publicKey ?? entry?.meshPublicKey;
  const traces = {
    ...(host && { host }),
    ...(meshPublicKey && { meshPublicKey }),
    ...(entry?.meshAddress && { meshAddress: entry.meshAddress }),
  };
  const problems = live === undefined ? [] : [...lintSurvivor(request, name), ...lintPendingChange(live)];
  const label = flag === "replace" ? `the old ${name}` : name;
  return ok([{ ...live, label, name, flag, member, pin, traces, isDown: false, problems }]);
}

/** Describes a machine of the file that is reset, and then joins again. */
const toDepartureInPlace = (one: PlannedMachine, members: Known<readonly ClusterMember[]>): Departure => ({
  label: one.label,
  client: one.client,
  status: one.status,
  name: one.machine.name.toLowerCase(),
  flag: "replace",
  member: members.ok ? findMemberOfName(one, members.value) : undefined,
  pin: one.pin,
  traces: {},
  isDown: false,
  problems: members.ok
    ? []
    : [
        planProblem(
          "members-unknown",
          "cannot replace it while the cluster's members are unknown",
          MEMBERS_UNKNOWN_HINT,
        ),
      ],
});

/** Has each machine that responds dry-run its reset, and has the cluster confirm that each of the others is down. */
export async function checkDepartures(
  session: ApplySession,
  { machines, members }: Pick<ClusterSnapshot, "machines" | "members">,
  leaving: readonly Departure[],
): Promise<readonly Departure[]> {
  const inPlace = machines.filter(({ action }) => action === "replace");
  const departures = [...leaving, ...inPlace.map((one) => toDepartureInPlace(one, members))];
  const controllers = listStayingControllers({ machines });
  // lintLastController refuses such a plan, and a reset's own refusal would only advise destroying the cluster.
  if (controllers.length === 0) return departures;
  const confirmDown = ({ name, label }: Departure, retryForMs: number) =>
    callAnyController(
      { context: session.context, controllers },
      (client) => client.post("/v1/lifecycle/remove-node?dryRun=true", { node: name }),
      {
        retryForMs,
        waitsFor: ["alive"],
        onWait: () => session.report(label, "waiting for the cluster to see it as down"),
      },
    );
  const silent = await mapConcurrently(departures, async (one): Promise<Departure> => {
    if (one.client !== undefined || one.problems.length > 0) return one;
    session.report(one.label, "does not respond; checking that it is down");
    const down = await confirmDown(one, Math.max(session.waitMs, MIN_DEATH_WAIT_MS));
    return down.ok
      ? { ...one, isDown: true, alsoDown: down.value.json.silent, volumeClaims: down.value.json.volumeClaims }
      : { ...one, problems: [explainNotDown(one, down.error)] };
  });
  const hasDeadController = silent.some(({ isDown, member }) => isDown && member?.isController === true);
  return mapConcurrently(silent, async (one): Promise<Departure> => {
    const { client, status } = one;
    if (client === undefined || status === undefined || one.problems.length > 0) return one;
    const isInPlace = machines.some(({ pin }) => pin.fingerprint === client.pin.fingerprint);
    const plain: ResetBody = { confirm: status.hostname };
    const dryRun = (body: ResetBody) => client.post("/v1/lifecycle/reset?dryRun=true", body);
    let body = isInPlace ? { ...plain, keepClaim: true } : plain;
    let planned = await dryRun(body);
    let isDown = false;
    if (!planned.ok && planned.error.code === "quorum") {
      // A controller whose own k0s is down is first removed by the others, after which its reset can do no harm.
      isDown = (await confirmDown(one, 0)).ok;
      if (isDown) body = { ...body, destroyCluster: true };
      // Otherwise the override only fetches the plan, and the node checks the quorum once the dead member is gone.
      if (isDown || hasDeadController) planned = await dryRun({ ...body, destroyCluster: true });
    }
    if (planned.ok) return { ...one, isDown, reset: { body, plan: planned.value.json } };
    return { ...one, problems: [explainResetProblem(stripNodeNameFromError(client.label, planned.error))] };
  });
}

function explainNotDown({ name, pin }: Departure, error: AppError): ReturnType<typeof problemFromError> {
  if (error.code !== "alive") return problemFromError(error);
  const where = pin === undefined ? "is not in your local node list" : `does not respond at ${pin.address}`;
  const message = `${name} is still running, but ${where}, so it cannot be drained and reset`;
  return planProblem(error.code, message, "power it off, or make it known at its address with `cctl trust ADDR`");
}

/** The node's own hint offers `--destroy-cluster`, which this command does not have. */
function explainResetProblem(error: AppError): ReturnType<typeof problemFromError> {
  if (error.code !== "quorum") return problemFromError(error);
  const hint = "start the controllers that are down, or remove those first with --remove NAME";
  return planProblem(error.code, error.message.split("\n")[0] ?? "", hint);
}
