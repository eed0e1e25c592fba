/** Checks what no single document can show: that the machines of a cluster file fit together. */
import { isDeepStrictEqual } from "node:util";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Document } from "../document.ts";
import { cidrContains, isLoopback, normalizeIp, parseCidr, parseIp } from "../values/ip.ts";
import { kubeletDirectoryOf } from "../kubernetes/kubelet-directory.ts";
import { clusterFileMessages } from "../messages/cluster-file.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { API_SERVER_FIELDS } from "../kubernetes/patch-arguments.ts";
import { type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { isHaEnabled, K0S_DEFAULT_VRRP_ROUTER_ID } from "../schema/service.ts";
import type { DocumentProblem } from "../yaml/yaml.ts";
import { hasAutoUnicastPeers } from "./generate.ts";
import { checkLinkMacAddresses } from "./link-macs.ts";
import { countMeshAddresses, findMeshInterface } from "./mesh.ts";
import { findVirtualIp, getMachineEndpoint, isControllerMachine, listLinkAddresses } from "./model.ts";
import type { ClusterMachine, ClusterMesh, MachineEntry } from "./model.ts";
import { getTree, getTreeItems, getTreeValue, type Tree } from "./tree.ts";

const at = (path: DocumentFieldPath | undefined, problem: ValidationProblem): DocumentProblem => ({
  ...problem,
  path: path ?? ["machines"],
});

const pathOf = ({ index }: MachineEntry, ...keys: readonly string[]): DocumentFieldPath => ["machines", index, ...keys];

export function checkMachineList(
  machines: readonly MachineEntry[],
  lineOf: (path: DocumentFieldPath) => number,
): readonly DocumentProblem[] {
  const findDuplicates = (field: string, what: string, valueOf: (machine: MachineEntry) => string | undefined) =>
    [...Map.groupBy(machines, valueOf)].flatMap(([value, [first, ...others]]) => {
      if (value === undefined || first === undefined) return [];
      const problem = clusterFileMessages.duplicate(what, value, lineOf(pathOf(first, field)));
      return others.map((machine) => at(pathOf(machine, field), problem));
    });
  return [
    ...machines.flatMap(checkMachine),
    ...findDuplicates("name", "name", ({ name }) => name),
    ...findDuplicates("mac", "MAC address", ({ mac }) => mac),
    ...findDuplicates("address", "address", (machine) => {
      const endpoint = getMachineEndpoint(machine);
      return endpoint && formatNodeAddress({ ...endpoint, host: normalizeIp(endpoint.host.replace(/\.$/, "")) });
    }),
    ...checkLinkMacAddresses(machines),
    ...checkRoles(machines),
    ...checkVirtualIp(machines),
    ...checkVirtualIpSubnet(machines.filter(isControllerMachine)),
    ...checkUnicastPeers(machines),
    ...checkLinkAddresses(machines),
  ];
}

function checkMachine(machine: MachineEntry): readonly DocumentProblem[] {
  const { name, address, mac, fields } = machine;
  const contradictions = (
    [
      ["role", "role"],
      ["node.name", "name"],
    ] as const
  ).flatMap(([field, own]) => {
    const written = getTree(fields, ...field.split("."));
    const agrees = written === undefined || getTreeValue(written) === machine[own];
    return agrees ? [] : at(written.origin, clusterFileMessages.contradicts(field, own));
  });
  const isUnreachable = address === undefined && mac === undefined;
  const api = getTree(fields, "api", "enabled");
  return [
    ...contradictions,
    ...(isUnreachable ? [at(pathOf(machine), clusterFileMessages.unreachable(name))] : []),
    ...(getTreeValue(api) === false ? [at(api?.origin, clusterFileMessages.apiDisabled())] : []),
  ];
}

/**
 * Reports a static address that several machines get from one place in the file. findAddressConflicts covers the
 * addresses that are written twice.
 */
function checkLinkAddresses(machines: readonly MachineEntry[]): readonly DocumentProblem[] {
  const uses = machines.flatMap((machine) =>
    listLinkAddresses(machine).map((address) => ({ name: machine.name, address })),
  );
  return [...Map.groupBy(uses, ({ address }) => address)].flatMap(([address, users]) => {
    const [first, other] = new Set(users.map(({ name }) => name));
    if (first === undefined || other === undefined) return [];
    return at(address.origin, clusterFileMessages.sharedLinkAddress(first, other));
  });
}

function checkRoles(machines: readonly MachineEntry[]): readonly DocumentProblem[] {
  const controllers = machines.filter(isControllerMachine);
  const singles = machines.length > 1 ? machines.filter(({ role }) => role === "single") : [];
  if (machines.length === 0) return [at(["machines"], clusterFileMessages.noMachines())];
  if (controllers.length === 0) return [at(["machines"], clusterFileMessages.noController())];
  if (singles.length > 0)
    return singles.map((machine) => at(pathOf(machine, "role"), clusterFileMessages.singleWithOthers()));
  const count = controllers.length;
  // With ha, the document's own rules report a missing endpoint.
  const isEndpointMissing = controllers.every(
    ({ fields }) => getTree(fields, "cluster", "endpoint") === undefined && !isHaEnabled(getTreeValue(fields, "ha")),
  );
  return [
    ...(count % 2 === 0 ? [at(["machines"], clusterFileMessages.evenControllers(count))] : []),
    ...(count > 1 && isEndpointMissing
      ? [at(["all", "cluster", "endpoint"], clusterFileMessages.noEndpoint(count))]
      : []),
  ];
}

function checkVirtualIp(machines: readonly MachineEntry[]): readonly DocumentProblem[] {
  const virtualIp = parseIp(findVirtualIp(machines) ?? "");
  if (virtualIp === undefined) return [];
  const arePeersAutomatic = machines.some(hasAutoUnicastPeers);
  return machines.flatMap((machine) => {
    const host = getMachineEndpoint(machine)?.host;
    if (host === undefined) return [];
    const ip = parseIp(host);
    if (isDeepStrictEqual(ip, virtualIp)) return at(pathOf(machine, "address"), clusterFileMessages.addressIsVip(host));
    const isBadPeer = arePeersAutomatic && isControllerMachine(machine) && ip?.family !== virtualIp.family;
    return isBadPeer ? at(pathOf(machine, "address"), clusterFileMessages.autoPeersNeedIp(machine.name)) : [];
  });
}

/**
 * Warns if the file gives the controllers' addresses and none is in the virtual IP's subnet. A MAC address, a DNS name
 * and a forwarded loopback port say nothing about a controller's network. Mesh addresses do not count, because the
 * virtual IP may not be in the mesh.
 */
function checkVirtualIpSubnet(controllers: readonly MachineEntry[]): readonly DocumentProblem[] {
  const written = controllers.map(({ fields }) => getTree(fields, "ha", "virtualIP")).find(Boolean);
  const virtualIp = String(getTreeValue(written));
  const subnet = parseCidr(virtualIp);
  // A /32 or /128 names no subnet, and a chosen interface may get its address from DHCP on another network.
  if (subnet === undefined || subnet.first === subnet.last) return [];
  if (controllers.some(({ fields }) => getTree(fields, "ha", "interface") !== undefined)) return [];
  const known = controllers.flatMap((machine) => {
    const host = getMachineEndpoint(machine)?.host ?? "";
    const ip = parseIp(host);
    return ip?.family === subnet.ip.family && !isLoopback(ip) ? { name: machine.name, host, ip } : [];
  });
  const staticAddresses = controllers
    .flatMap(listLinkAddresses)
    .flatMap((each) => parseCidr(String(getTreeValue(each))) ?? []);
  const [first] = known;
  if (first === undefined || [...known, ...staticAddresses].some(({ ip }) => cidrContains(subnet, ip))) return [];
  return [at(written?.origin, clusterFileMessages.vipOffSubnet(virtualIp, first.name, first.host))];
}

/** A node refuses its own address as a peer, so one list cannot serve all controllers. */
function checkUnicastPeers(machines: readonly MachineEntry[]): readonly DocumentProblem[] {
  const reported = new Set<Tree | undefined>();
  return machines.filter(isControllerMachine).flatMap((machine) => {
    const list = getTree(machine.fields, "ha", "unicastPeers");
    const own = normalizeIp(getMachineEndpoint(machine)?.host ?? "");
    const peer = getTreeItems(list).find((item) => normalizeIp(String(getTreeValue(item))) === own);
    if (peer === undefined || reported.has(list)) return [];
    reported.add(list);
    return at(peer.origin, clusterFileMessages.ownUnicastPeer(machine.name));
  });
}

/** Reports a value that each machine needs for itself, once for each place in the file that repeats it. */
function findSharedMeshValues(
  mesh: ClusterMesh,
  machines: readonly MachineEntry[],
  field: string,
  valueOf: (machine: MachineEntry) => unknown,
): readonly DocumentProblem[] {
  return [...Map.groupBy(machines, valueOf)].flatMap(([value, [first, ...others]]) => {
    if (value === undefined || first === undefined) return [];
    const places = Map.groupBy(others, ({ fields }) => getTree(findMeshInterface(fields, mesh), field));
    return [...places].map(([written, [other]]) =>
      at(written?.origin, clusterFileMessages.sharedMeshField(field, first.name, other?.name ?? "")),
    );
  });
}

/** Checks the mesh against the machines. The rules for documents compare it with the pod, service and link ranges. */
export function checkMesh(mesh: ClusterMesh, machines: readonly MachineEntry[]): readonly DocumentProblem[] {
  const range = parseCidr(mesh.network);
  if (range === undefined) return [];
  const contains = (host: string | undefined): boolean => {
    const ip = parseIp(host ?? "");
    return ip !== undefined && cidrContains(range, ip);
  };
  const [size, virtualIp] = [countMeshAddresses(range), findVirtualIp(machines)];
  const inside = machines.find((machine) => contains(getMachineEndpoint(machine)?.host));
  const problems = [
    ...(size < machines.length ? [clusterFileMessages.meshTooSmall(mesh.network, size, machines.length)] : []),
    ...(contains(virtualIp) ? [clusterFileMessages.meshContains(mesh.network, `the virtual IP ${virtualIp}`)] : []),
    ...(inside === undefined ? [] : [clusterFileMessages.meshContains(mesh.network, `the address of ${inside.name}`)]),
  ];
  const outside = machines.flatMap(({ fields, fixedMeshAddress }) => {
    const written = getTree(findMeshInterface(fields, mesh), "address");
    if (written === undefined || fixedMeshAddress !== undefined) return [];
    return at(written.origin, clusterFileMessages.outsideMesh(mesh.network));
  });
  return [
    ...problems.map((problem) => at(["mesh", "network"], problem)),
    ...outside,
    ...findSharedMeshValues(mesh, machines, "address", ({ fixedMeshAddress }) => fixedMeshAddress),
    ...findSharedMeshValues(mesh, machines, "privateKey", ({ fields }) =>
      getTreeValue(findMeshInterface(fields, mesh), "privateKey"),
    ),
  ];
}

interface SharedSetting {
  readonly field: string;
  /** Returns the value in a form that can be compared. The default is the field's value. */
  readonly read?: (document: Document) => unknown;
  readonly isForWorkersToo?: true;
  readonly isWarning?: true;
}

const sortByName = <T extends { readonly name: string }>(list: readonly T[]): readonly T[] =>
  list.toSorted((a, b) => (a.name < b.name ? -1 : 1));

/** These parts of the patch hold a controller's own addresses. */
const PER_CONTROLLER_PATCH = [
  "spec.api.address",
  "spec.storage.etcd.peerAddress",
  "spec.network.controlPlaneLoadBalancing",
];

function listSharedPatchValues(value: unknown, path = ""): readonly (readonly [string, unknown])[] {
  if (PER_CONTROLLER_PATCH.includes(path)) return [];
  if (typeof value !== "object" || value === null || Array.isArray(value)) return [[path, value]];
  return Object.entries(value).flatMap(([key, item]) =>
    listSharedPatchValues(item, path === "" ? key : `${path}.${key}`),
  );
}

const SHARED_SETTINGS: readonly SharedSetting[] = [
  { field: "cluster.name", isForWorkersToo: true },
  { field: "cluster.kubeletDirectory", read: kubeletDirectoryOf, isForWorkersToo: true },
  { field: "cluster.endpoint", read: ({ cluster }) => normalizeIp(cluster.endpoint?.toLowerCase() ?? "") },
  { field: "cluster.subjectAltNames", read: ({ cluster }) => new Set(cluster.subjectAltNames), isWarning: true },
  ...["podCIDR", "serviceCIDR", "cni", "handover"].map((key) => ({ field: `network.${key}` })),
  { field: "storage.type" },
  { field: "ha.enabled" },
  { field: "ha.virtualIP", read: ({ ha }) => normalizeIp(ha.virtualIP ?? "") },
  { field: "ha.virtualRouterID", read: ({ ha }) => ha.virtualRouterID ?? K0S_DEFAULT_VRRP_ROUTER_ID },
  { field: "ha.authPass" },
  { field: "addons", read: ({ addons }) => sortByName(addons) },
  {
    field: "manifests",
    read: ({ manifests }) => sortByName(manifests).map(({ name, files }) => [name, sortByName(files)]),
  },
  { field: "volumes", read: ({ volumes }) => volumes?.path, isForWorkersToo: true },
  { field: "volumes.images" },
  { field: "k0s.patch", read: ({ k0s }) => new Map(listSharedPatchValues(k0s.patch)) },
  { field: "kubernetes.version", isWarning: true },
  ...API_SERVER_FIELDS.map((key) => ({ field: `kubernetes.${key}` })),
];

export function checkSharedSettings(machines: readonly ClusterMachine[]): readonly DocumentProblem[] {
  const controllers = machines.filter(({ role }) => role === "controller" || role === "controller+worker");
  return SHARED_SETTINGS.flatMap(({ field, read, isForWorkersToo, isWarning }) => {
    const keys = field.split(".");
    const valueOf = ({ settings }: ClusterMachine): unknown => read?.(settings) ?? getValueAtPath(settings, keys);
    const [first, ...others] = isForWorkersToo === true ? machines : controllers;
    if (first === undefined) return [];
    const expected = valueOf(first);
    const other = others.find((machine) => !isDeepStrictEqual(valueOf(machine), expected));
    if (other === undefined) return [];
    const origins = [other, first].flatMap(({ fields }) => listOrigins(getTree(fields, ...keys)));
    // The most specific block that sets the field is the one that causes the difference.
    const cause = ["machines", "workers", "controllers"].flatMap((block) => origins.filter(([key]) => key === block));
    return at(
      cause[0] ?? pathOf(other),
      isWarning === true
        ? clusterFileMessages.usuallySame(field, first.name, other.name, "controllers")
        : clusterFileMessages.differs(field, first.name, other.name, isForWorkersToo === true ? "all" : "controllers"),
    );
  });
}

/**
 * A worker needs the pod and service ranges in `network` to check its own networks for overlaps. A range that is set
 * for the worker is only a warning, because a running node cannot change it.
 */
export function checkWorkerRanges(machines: readonly ClusterMachine[]): readonly DocumentProblem[] {
  const controller = machines.find(isControllerMachine);
  if (controller === undefined) return [];
  return (["podCIDR", "serviceCIDR"] as const).flatMap((key) => {
    const field = `network.${key}`;
    const differing = machines.filter(
      (machine) => !isControllerMachine(machine) && machine.settings.network[key] !== controller.settings.network[key],
    );
    const places = Map.groupBy(differing, ({ fields }) => getTree(fields, "network", key));
    return [...places].map(([written, [worker]]) =>
      written === undefined
        ? at(
            getTree(controller.fields, "network", key)?.origin,
            clusterFileMessages.rangeNotOnWorker(field, controller.name, worker?.name ?? ""),
          )
        : at(written.origin, clusterFileMessages.usuallySame(field, controller.name, worker?.name ?? "", "all")),
    );
  });
}

/** Lists where a value and everything in it were written, outermost first. */
function listOrigins(tree: Tree | undefined): readonly DocumentFieldPath[] {
  const children = tree?.kind === "map" ? [...tree.entries.values()] : getTreeItems(tree);
  return [...(tree?.origin === undefined ? [] : [tree.origin]), ...children.flatMap(listOrigins)];
}
