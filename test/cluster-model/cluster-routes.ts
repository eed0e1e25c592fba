/** The model's routes that need etcd. They refuse what the real routes refuse, and no more. */
import type { SpareControllerBody, UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type {
  KubernetesNodePlan,
  RemoveNodeAnswer,
  RemoveNodeBody,
  ResetAnswer,
  ResetBody,
  SetTaintsBody,
} from "../../api/wire.ts";
import { HEARTBEAT_WATCH_MS } from "../../k0s/cluster/parse.ts";
import {
  type Machine,
  diffTaints,
  findOpenOperation,
  hasQuorum,
  isK0sUp,
  isNodeReady,
  watchQuorum,
  work,
} from "./cluster.ts";
import { noteOutcome, noteRequest, startReset, startOperation } from "./operations.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";

const HEARTBEAT_POLL_MS = 2_000;
const ETCD_DOWN = refuse("etcd", "etcd is not responding", 503);

const canReachEtcd = ({ cluster, machine }: ModelRequest): boolean =>
  cluster.etcd.has(machine) && isK0sUp(machine) && hasQuorum(cluster);

export const withEtcd =
  <Body>(route: (request: ModelRequest<Body>) => Reply | Promise<Reply>) =>
  (request: ModelRequest<Body>): Reply | Promise<Reply> =>
    canReachEtcd(request) ? route(request) : ETCD_DOWN;

const namesOf = (machines: Iterable<Machine>): string[] => [...machines].map(({ name }) => name);

export const getCluster = ({ cluster }: ModelRequest): Reply =>
  reply<UpgradeClusterAnswer>({
    controlPlane: { members: namesOf(cluster.etcd), leader: [...cluster.etcd].find(isK0sUp)?.name ?? "" },
    nodes: [...cluster.nodes].map(([name, { machine, cordon }]) => ({
      name,
      ready: isNodeReady(cluster, machine),
      machineID: machine.machineId,
      ...(cordon && { cordon }),
    })),
    ...(cluster.lease && { lease: cluster.lease }),
  });

/** Returns the controllers without a heartbeat, or undefined if etcd stopped responding. */
async function findSilent(request: ModelRequest, watched: readonly Machine[]): Promise<Machine[] | undefined> {
  let silent = [...watched];
  for (let ms = 0; ms < HEARTBEAT_WATCH_MS && silent.length > 0; ms += HEARTBEAT_POLL_MS) {
    await work(request.cluster, request.machine, HEARTBEAT_POLL_MS);
    if (!canReachEtcd(request)) return undefined;
    silent = silent.filter((machine) => !isK0sUp(machine));
  }
  return silent;
}

export async function spareController(request: ModelRequest<SpareControllerBody>): Promise<Reply> {
  const others = [...request.cluster.etcd].filter(({ name }) => name !== request.body.controller);
  const silent = await findSilent(request, others);
  if (silent === undefined) return ETCD_DOWN;
  const message = `no heartbeat from ${namesOf(silent).join(", ")}; bring the unresponsive controllers back first`;
  return silent.length === 0 ? reply({}) : refuse("members-silent", message);
}

export async function removeNode(request: ModelRequest<RemoveNodeBody>): Promise<Reply> {
  const { cluster, body, isDryRun } = request;
  const { runCount } = cluster;
  const member = [...cluster.etcd].find(({ name }) => name === body.node);
  const node = cluster.nodes.get(body.node)?.machine;
  const alive = refuse("alive", `${body.node} is still running`);
  if (node !== undefined && isNodeReady(cluster, node)) return alive;
  const silent = member === undefined ? [] : await findSilent(request, [...cluster.etcd]);
  if (silent === undefined) return ETCD_DOWN;
  if (member !== undefined && !silent.includes(member)) return alive;
  const removed = member ?? node;
  if (!isDryRun && removed !== undefined) {
    // The run that sent the request may have ended during the watch.
    if (cluster.runCount === runCount) noteRequest(request, "removal sent", removed);
    cluster.nodes.delete(body.node);
    watchQuorum(cluster, `the removal of ${body.node}`, () => cluster.etcd.delete(removed));
  }
  const others = namesOf(silent.filter((machine) => machine !== member));
  return reply<RemoveNodeAnswer>({
    isMember: member !== undefined,
    hasNode: node !== undefined,
    controllers: namesOf(cluster.etcd),
    ...(others.length > 0 && { silent: others }),
  });
}

export function cordonNode(request: ModelRequest<RemoveNodeBody>, isDraining: boolean): Reply {
  const node = request.cluster.nodes.get(request.body.node);
  if (node === undefined) return refuse("unknown-node", "the Node was not found", 404);
  const answer = { node: request.body.node, cordoned: !request.query.has("undo"), changed: true };
  if (!answer.cordoned) {
    [node.cordon, node.isDrained] = [undefined, false];
    return reply(answer);
  }
  noteRequest(request, isDraining ? "drain sent" : "cordon sent", node.machine);
  noteOutcome(request, isDraining ? "drained" : "cordoned", node.machine);
  node.cordon ??= request.query.has("upgrade") ? "upgrade" : "other";
  node.isDrained ||= isDraining;
  if (!isDraining) return reply(answer);
  const operation = startOperation(request, "drain");
  operation.phase = "succeeded";
  return reply({ draining: answer.node, operation: operation.id }, 202);
}

export function setTaints(request: ModelRequest<SetTaintsBody>): Reply {
  const { cluster, body, isDryRun } = request;
  const node = cluster.nodes.get(body.node);
  if (node === undefined) return refuse("unknown-node", "the Node was not found", 404);
  const changes = diffTaints(cluster, body.node, body.taints);
  if (!isDryRun) {
    noteRequest(request, "taints sent", node.machine);
    noteOutcome(request, "taints updated", node.machine);
    node.taints = body.taints;
  }
  return reply<KubernetesNodePlan>({ name: body.node, changes });
}

export function resetMachine(request: ModelRequest<ResetBody>): Reply {
  const { cluster, machine, body, isDryRun } = request;
  const wasController = machine.isInService && machine.stored?.document.role !== "worker";
  if (body.destroyCluster !== true && wasController) {
    const others = [...cluster.etcd].filter((other) => other !== machine);
    if (!isK0sUp(machine) || (cluster.etcd.has(machine) && !hasQuorum(cluster)))
      return refuse("quorum", "this node cannot leave etcd because etcd is not responding");
    if (others.length === 0) return refuse("last-controller", "this is the only controller");
    if (cluster.etcd.has(machine) && others.filter(isK0sUp).length * 2 <= others.length)
      return refuse("quorum", "etcd would lose quorum without this node");
  }
  const keepsClaim = body.keepClaim === true;
  const plan = { hostname: machine.name, keepsClaim, erased: [], kept: [], left: [], skipped: [], steps: [] };
  if (isDryRun) return reply<ResetAnswer>({ ...plan, status: "planned" });
  if (findOpenOperation(machine) !== undefined) return refuse("busy", "another operation is open");
  return reply<ResetAnswer>({ ...plan, status: "resetting", operation: startReset(request, keepsClaim).id }, 202);
}
