/** The model's part in `--move all`: a new router, each machine's switch, and the routes that only a move needs. */
import type { ApplyAnswer, ApplyBody, FieldChange, NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import {
  type Cluster,
  DURATIONS_MS,
  type Machine,
  findOpenOperation,
  isMember,
  powerOff,
  powerOn,
  work,
} from "./cluster.ts";
import { CLUSTER_ID } from "./ledger.ts";
import { noteOutcome, noteRequest, startOperation, stopK0sOnRequest } from "./operations.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";

export const MOVE_ROUTES = {
  "POST /v1/backup": makeBackup,
  "GET /v1/backup/ID": ({ cluster }: ModelRequest): Reply => ({
    status: 200,
    json: {},
    bytes: cluster.nextBackup ?? new Uint8Array(),
  }),
  "POST /v1/lifecycle/move-member": (): Reply => reply({ changed: false }),
  "POST /v1/lifecycle/reboot": reboot,
  "POST /v1/lifecycle/release-address": releaseAddress,
};

export function describeKeptAddress({ machines }: Cluster, machine: Machine): Pick<NodeAnswer, "keptAddress"> {
  const { kept, host: lease } = machine;
  const members = machines.filter((other) => other !== machine).map(({ host }) => ({ mac: "", address: host }));
  return kept === undefined ? {} : { keptAddress: { address: kept.address, prefix: 24, link: "eth0", lease, members } };
}

interface Switch {
  readonly changes: { readonly addressChange?: FieldChange; readonly clusterMoveChanges?: readonly FieldChange[] };
  readonly answer: Pick<ApplyAnswer, "move" | "apiHost">;
  readonly onConfirmed?: () => void;
}

/** On the mesh, only the endpoint changes. */
export function planSwitch(
  { cluster, machine, body }: ModelRequest<ApplyBody>,
  before: Document,
  after: Document,
): Switch {
  if (body.move?.withCluster === undefined) return { changes: {}, answer: {} };
  const { kept, host: to } = machine;
  const { endpoint = "" } = after.cluster;
  const apiHost = after.role === "worker" ? {} : { apiHost: endpoint };
  const isMoving = kept?.isInUse === true && after.wireguard.length === 0;
  if (!isMoving && before.cluster.endpoint === endpoint) return { changes: {}, answer: apiHost };
  const needsReboot = isMoving && after.role !== "controller";
  const addressChange = { path: "address", class: "guarded", new: to } as const;
  return {
    changes: { clusterMoveChanges: [], ...(isMoving && { addressChange }) },
    answer: { ...apiHost, move: { to, needsReboot } },
    onConfirmed() {
      const isServed = [...cluster.etcd].every(({ stored }) => stored?.document.cluster.endpoint === endpoint);
      if (after.role === "worker" && !isServed)
        cluster.violations.push(`${machine.name} switched to an endpoint that not all controllers have`);
      if (kept !== undefined) kept.isInUse = false;
      machine.movedInBoot = needsReboot ? machine.bootCount : undefined;
    },
  };
}

export const isRebootDue = ({ movedInBoot, bootCount }: Machine): boolean => movedInBoot === bootCount;

function makeBackup(request: ModelRequest): Reply {
  const { cluster, machine } = request;
  noteRequest(request, "backup requested");
  const operation = startOperation(request, "backup");
  operation.phase = "succeeded";
  const at = new Date(Date.UTC(2030, 0) + cluster.time.nowMs()).toISOString();
  return reply({ operation: operation.id, name: formatBackupFileName(machine.name, CLUSTER_ID, at) }, 202);
}

function reboot(request: ModelRequest): Reply {
  const { cluster, machine } = request;
  if (findOpenOperation(machine) !== undefined) return refuse("busy", "another operation is open");
  noteRequest(request, "reboot sent");
  const operation = startOperation(request, "reboot");
  machine.recover = () => void ([operation.phase, machine.recover] = ["succeeded", undefined]);
  const restart = async (): Promise<void> => {
    await work(cluster, machine, DURATIONS_MS.write);
    stopK0sOnRequest(request);
    // cctl knows of this reboot, so it excuses no later loss of the quorum.
    const { failedAtMs } = cluster;
    powerOff(cluster, machine);
    cluster.failedAtMs = failedAtMs;
    await work(cluster, machine, DURATIONS_MS.reboot);
    powerOn(machine);
  };
  void restart();
  return reply({ rebooting: true, operation: operation.id }, 202);
}

/** A node cannot know what the others need, so the model itself notices a release that cuts one off. */
function releaseAddress(request: ModelRequest): Reply {
  const { cluster, machine } = request;
  if (machine.kept === undefined) return reply({ released: false });
  if (machine.kept.isInUse) return refuse("conflict", "k0s still uses the old address");
  noteRequest(request, "release sent");
  for (const other of cluster.machines.filter((one) => one.isOn && isMember(cluster, one))) {
    const peers = other.stored?.document.wireguard.flatMap((link) => link.peers) ?? [];
    const hasOldPeer = peers.some(({ endpoint }) => endpoint?.startsWith(`${machine.kept?.address}:`));
    if (other.kept?.isInUse === true || isRebootDue(other) || hasOldPeer)
      cluster.violations.push(`${machine.name} released its old address while ${other.name} needed the old subnet`);
  }
  machine.kept = undefined;
  noteOutcome(request, "released");
  return reply({ released: true });
}
