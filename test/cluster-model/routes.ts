/** The routes of the model's node API. contract.test.ts holds them to api/openapi.json. */
import type { NodeAnswer } from "../../api/wire.ts";
import {
  cordonNode,
  getCluster,
  removeNode,
  resetMachine,
  setTaints,
  spareController,
  withEtcd,
} from "./cluster-routes.ts";
import {
  type Cluster,
  type Machine,
  createKey,
  findOpenOperation,
  formatMac,
  hasQuorum,
  isK0sUp,
  work,
  ADDON_VERSIONS,
  hasBrokenAddon,
} from "./cluster.ts";
import { decideChange, getConfig, postConfig } from "./config-routes.ts";
import { KUBECONFIG_ROUTES } from "./kubeconfig-routes.ts";
import { CLUSTER_ID } from "./ledger.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";
import { MAINTENANCE_ROUTES } from "./maintenance-routes.ts";
import { MOVE_ROUTES, describeKeptAddress, isRebootDue } from "./move-routes.ts";
import { REHEARSAL_ROUTES } from "./rehearsal-routes.ts";
import { RESTORE_ROUTES, isUploadDue } from "./restore-routes.ts";
import type { CheckIdentity } from "../../api/checks/model.ts";
import { evaluateVerdict, toFailedCheck } from "../../api/checks/report.ts";

const HEARTBEAT_MS = 5_000;

/** Operation IDs and the names of backups are written as `ID`. */
export const ROUTES: Readonly<Record<string, (request: ModelRequest<never>) => Reply | Promise<Reply>>> = {
  "GET /v1/health": () => reply({ status: "ok", version: "" }),
  "GET /v1/node": ({ cluster, machine }) => reply(describeMachine(cluster, machine)),
  "GET /v1/config": getConfig,
  "GET /v1/config/status": ({ cluster, machine }) =>
    reply({
      ...describeMachine(cluster, machine).config,
      reasons: isRebootDue(machine) ? [{ code: "moved", message: "pods use the old address" }] : [],
    }),
  "POST /v1/config": postConfig,
  "GET /v1/operations": ({ machine }) => reply({ operations: machine.operations }),
  "GET /v1/operations/ID": getOperation,
  "POST /v1/operations/ID/confirm": (request) => decideChange(request, true),
  "POST /v1/operations/ID/cancel": (request) => decideChange(request, false),
  "POST /v1/overlay/wg0/key": ({ cluster, machine }) => reply({ publicKey: (machine.meshKey ??= createKey(cluster)) }),
  "POST /v1/overlay/hub0/key": ({ cluster, machine }) => reply({ publicKey: (machine.hubKey ??= createKey(cluster)) }),
  "GET /v1/ha/password": ({ machine: { secrets } }) =>
    secrets.has("vrrp") ? reply({ password: secrets.get("vrrp") }) : refuse("secret-missing", "no password"),
  "GET /v1/ca/revoked": () => reply({ revoked: [] }),
  "GET /v1/application-changes": () => reply({ applications: [] }),
  ...KUBECONFIG_ROUTES,
  ...MAINTENANCE_ROUTES,
  ...MOVE_ROUTES,
  ...REHEARSAL_ROUTES,
  ...RESTORE_ROUTES,
  "POST /v1/join-token": withEtcd(() => reply({ token: "token", id: "1", role: "worker", server: "", expiresAt: "" })),
  "GET /v1/upgrade/cluster": withEtcd(getCluster),
  "POST /v1/upgrade/spare": withEtcd(spareController),
  "POST /v1/lifecycle/remove-node": withEtcd(removeNode),
  "POST /v1/lifecycle/cordon": withEtcd<never>((request) => cordonNode(request, false)),
  "POST /v1/lifecycle/drain": withEtcd<never>((request) => cordonNode(request, true)),
  "POST /v1/lifecycle/taints": withEtcd(setTaints),
  "POST /v1/lifecycle/reset": resetMachine,
};

async function getOperation({ cluster, machine, id, sendLine }: ModelRequest): Promise<Reply> {
  const operation = machine.operations.find((each) => each.id === id);
  if (operation === undefined) return refuse("unknown-operation", `operation ${id} was not found`, 404);
  while (sendLine?.(operation) === true && operation === findOpenOperation(machine))
    await work(cluster, machine, HEARTBEAT_MS);
  return reply(operation);
}

function checkHealth(cluster: Cluster, machine: Machine): NodeAnswer["health"] {
  const isMember = cluster.etcd.has(machine);
  const isForgotten = !isMember && cluster.nodes.get(machine.name)?.machine !== machine;
  const silent = isMember ? [...cluster.etcd].filter((other) => !isK0sUp(other)) : [];
  const failed: readonly CheckIdentity[] = [
    ...(isK0sUp(machine) ? [] : [{ code: "k0s-stopped", subject: "k0scontroller" } as const]),
    ...(isMember && !hasQuorum(cluster) ? [{ code: "etcd-quorum-lost" } as const] : []),
    ...silent.map(({ name }) => ({ code: "etcd-member-down", subject: name }) as const),
    ...(isForgotten ? [{ code: "membership-lost" } as const] : []),
  ];
  const checks = failed.map((check) => toFailedCheck({ ...check, cause: "failed" }));
  return { verdict: evaluateVerdict(failed), uptimeSeconds: 0, checks };
}

function describeTunnel(cluster: Cluster, machine: Machine): NodeAnswer["overlay"] {
  const tunnel = (machine.written ?? machine.stored)?.document.wireguard.find(({ name }) => name === "hub0");
  if (tunnel === undefined) return [];
  machine.hubKey ??= createKey(cluster);
  return [{ name: tunnel.name, up: true, addresses: tunnel.address, publicKey: machine.hubKey, peers: [] }];
}

function describeMachine(cluster: Cluster, machine: Machine): NodeAnswer {
  const { name, machineId, isInService, stored, meshKey, k0sVersion, rehearsal } = machine;
  const open = findOpenOperation(machine);
  const { conflict, isUsed } = machine.dataDisk ?? {};
  const blank: NodeAnswer = {
    hostname: name,
    machineID: machineId,
    macAddresses: [],
    bootstrapped: false,
    phase: "provisioning",
    os: { name: "", kernel: "", booted: { version: "" } },
    health: { verdict: "healthy", uptimeSeconds: 0, checks: [] },
    management: {},
    storage: { arrays: [], mounts: [] },
    overlay: [],
    certificates: [],
    config: { state: "unconfigured", reasons: [] },
    ...(machine.restore && {
      restore: {
        backup: machine.restore.name,
        clusterID: machine.restore.clusterId,
        ...(isUsed === true && { usesDisk: true }),
        ...(isUploadDue(machine) && { isUploadDue: true }),
      },
    }),
    ...(rehearsal && { rehearsal, hostname: "rehearsal" }),
    ...(open && { operation: { id: open.id, kind: open.kind } }),
  };
  const role = stored?.document.role;
  if (!isInService || role === undefined)
    return {
      ...blank,
      setup: {
        isLive: false,
        state: isUploadDue(machine) ? "waiting" : open ? "running" : conflict ? "failed" : "idle",
        ...(conflict && { conflicts: [conflict] }),
        macAddresses: [],
        ...(k0sVersion && { k0sVersion }),
        readsEncryptedSecrets: true,
      },
    };
  return {
    ...blank,
    bootstrapped: true,
    macAddresses: [formatMac(machine)],
    phase: "in-service",
    role,
    ...(!rehearsal && { clusterID: cluster.ledger.disks.get(machine)?.clusterId ?? CLUSTER_ID }),
    ...(machine.kubeletCertificate === "expired" && {
      certificates: [{ name: "kubelet client", notAfter: "", daysLeft: -1, renewal: "" }],
    }),
    addons: (stored?.document.addons ?? []).map((addon) => ({
      name: addon.name,
      namespace: "web",
      version: hasBrokenAddon(machine) ? ADDON_VERSIONS.good : (addon.version ?? ""),
      state: hasBrokenAddon(machine) ? "failing" : "released",
    })),
    health: checkHealth(cluster, machine),
    ...(stored?.document.kubernetes.encryptSecrets === true && { secretEncryption: "encrypted" }),
    ...(k0sVersion && {
      kubernetes: {
        version: k0sVersion,
        service: "",
        active: isK0sUp(machine),
        ...(machine.movedInBoot !== undefined && { nodeReady: true }),
      },
    }),
    overlay: [
      ...describeTunnel(cluster, machine),
      ...(meshKey === undefined ? [] : [{ name: "wg0", up: true, addresses: [], publicKey: meshKey, peers: [] }]),
    ],
    config: {
      state: open?.phase === "awaiting-confirmation" || isRebootDue(machine) ? "pending" : "in-sync",
      reasons: [],
    },
    ...describeKeptAddress(cluster, machine),
    ...(stored?.document.ha.enabled === true && {
      ha: { vip: "", holder: [...cluster.etcd].find(isK0sUp) === machine },
    }),
  };
}
