/** Inspects the node's health for the gates of a trial boot: once before the reboot and repeatedly after it. */
import type { Document } from "../../config/document.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { API_PORT } from "../../api/wire.ts";
import { isNodeSetupArg, selectPersistentKernelArguments } from "../../boot/slot-args.ts";
import { readMountReports } from "../../disks/read-inventory.ts";
import { queryNodePods, queryNodeReadiness } from "../../k0s/membership/query.ts";
import { describeWaitingPods } from "../../k0s/membership/pods.ts";
import { explainK0sNotReady } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findLostNodeAddresses } from "../../provision/machine/addresses.ts";
import {
  findDefaultRoute,
  isBmcLink,
  listGlobalAddresses,
  isPhysicalNic,
  isVirtualUplink,
  type NetworkLink,
} from "../../provision/machine/facts.ts";
import { readNameservers } from "../../provision/first-boot/read-inputs.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { findKubeletIdentity } from "../node/lifecycle/first-start.ts";
import { readHostnameAndOsInfo } from "../node/machine.ts";
import type { RecordedKubernetesHealth, NodeKubernetesSnapshot, HostHealthBeforeK0s } from "./regressions.ts";
import type { UpgradeDependencies } from "./model.ts";
import { buildPodExpectations } from "./workload.ts";

export type HealthInspectionDependencies = Pick<UpgradeDependencies, "host" | "state" | "boot">;

const API_TIMEOUT_MS = 20_000;

/** Any HTTP response shows that the daemon is up, including the rejection of this unauthenticated request. */
async function hasDaemon({ host }: HealthInspectionDependencies): Promise<boolean> {
  const url = `https://127.0.0.1:${API_PORT}/v1/health`;
  return (await host.http({ url, isPinned: true, timeoutMs: API_TIMEOUT_MS, maxBytes: 65_536 })).ok;
}

export async function readPersistentKernelArgs({
  host,
}: Pick<HealthInspectionDependencies, "host">): Promise<Result<string, AppError>> {
  const cmdline = await host.files.readText("/proc/cmdline");
  return cmdline.ok ? ok(selectPersistentKernelArguments(cmdline.value)) : cmdline;
}

export async function readPreStartHealth(
  ports: HealthInspectionDependencies,
  document: Document,
): Promise<Result<HostHealthBeforeK0s, AppError>> {
  const { host, state, boot } = ports;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const cmdline = await host.files.readText("/proc/cmdline");
  if (!cmdline.ok) return cmdline;
  const isUplink = (link: NetworkLink): boolean => isPhysicalNic(link) || isVirtualUplink(link);
  const isOurs = (link: NetworkLink): boolean =>
    isUplink(link) || document.wireguard.some(({ name }) => name === link.name);
  const links = network.value.links.filter((link) => isOurs(link) && link.isUp && listGlobalAddresses(link).length > 0);
  const bmcLinks = network.value.links.filter(isBmcLink);
  const present = [...links, ...bmcLinks].flatMap((link) => link.addresses.map(({ address }) => address));
  const recorded = state.baseline.get()?.addresses ?? {};
  const missing = findLostNodeAddresses(recorded, present);
  const mounts = await readMountReports(host, listDocumentMountPoints(document));
  return ok({
    hasDaemon: await hasDaemon(ports),
    hostname: (await readHostnameAndOsInfo(host)).hostname,
    links: links.map(({ name }) => name),
    uplinks: network.value.links.filter(isUplink).map(({ name }) => name),
    addresses: findLostNodeAddresses(recorded, []).filter((address) => !missing.includes(address)),
    hasDefaultRoute: findDefaultRoute(network.value.routes) !== undefined,
    hasNameServer: (await readNameservers(host)).length > 0,
    mounts: mounts.filter(({ mounted }) => mounted).map(({ path }) => path),
    arguments: cmdline.value.split(/\s+/).filter(isNodeSetupArg),
    problems: boot.problems ?? [],
  });
}

export async function readNodeKubernetesSnapshot(
  { host, state }: HealthInspectionDependencies,
  { role }: Document,
): Promise<NodeKubernetesSnapshot> {
  const silence = await explainK0sNotReady(host);
  if (silence !== undefined) return { silence };
  const node = findKubeletIdentity(state, role)?.name;
  if (node === undefined) return { pods: [] };
  const report = await queryNodeReadiness(host, node, state.bootId);
  const pods = await queryNodePods(host, node);
  return {
    ...(pods && { pods }),
    ...(report?.postedAtMs !== undefined && { isKubeletReporting: true }),
    ...(report?.isReady === true ? {} : { notReady: report?.why ?? "the kubelet has not joined the cluster" }),
  };
}

/** Returns the time of this boot by the wall clock as it is set now. */
export const computeBootTimeMs = (clock: Clock): number => clock.nowMs() - clock.monotonicMs();

/** Captures the Kubernetes health that the trial boot expects to see again after the reboot. */
export async function captureKubernetesHealth(
  ports: HealthInspectionDependencies,
  document: Document,
): Promise<RecordedKubernetesHealth> {
  const { clock } = ports.host;
  const { pods, ...health } = await readNodeKubernetesSnapshot(ports, document);
  if (pods === undefined) return health;
  // If the kubelet is not reporting, its pods' statuses are stale and are not recorded.
  const current = health.notReady === undefined || health.isKubeletReporting === true ? pods : [];
  return {
    ...health,
    waitingPods: describeWaitingPods(pods),
    pods: buildPodExpectations(current, clock.nowMs(), computeBootTimeMs(clock)),
  };
}
