/** Inspects the node's health for the gates of a trial boot: once before the reboot and repeatedly after it. */
import type { Document } from "../../config/document.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { API_PORT } from "../../api/wire.ts";
import { readMounts } from "../../disks/read-inventory.ts";
import { askPods, askReadiness } from "../../k0s/membership/ask.ts";
import { describeWaitingPods } from "../../k0s/membership/pods.ts";
import { whatIsMissing } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { goneAddresses } from "../../provision/machine/addresses.ts";
import { defaultRoute, globalAddresses, isNic, type Link } from "../../provision/machine/facts.ts";
import { readNameservers } from "../../provision/first-boot/gather.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { carriedArguments } from "../../provision/install/plan.ts";
import { kubeletOf } from "../node/first-start.ts";
import { readMachine } from "../node/machine.ts";
import type { Cluster, ClusterSnapshot, Ground } from "./judge.ts";
import type { UpgradePorts } from "./model.ts";
import { recordPods } from "./workload.ts";

export type Looking = Pick<UpgradePorts, "host" | "state" | "boot">;

const API_TIMEOUT_MS = 20_000;

/** Any HTTP response shows that the daemon is up, including the rejection of this unauthenticated request. */
async function hasDaemon({ host }: Looking): Promise<boolean> {
  const url = `https://127.0.0.1:${API_PORT}/v1/health`;
  return (await host.http({ url, isPinned: true, timeoutMs: API_TIMEOUT_MS, maxBytes: 65_536 })).ok;
}

export async function readCarriedArguments({ host }: Pick<Looking, "host">): Promise<Result<string, AppError>> {
  const cmdline = await host.files.readText("/proc/cmdline");
  return cmdline.ok ? ok(carriedArguments(cmdline.value)) : cmdline;
}

export async function readGround(ports: Looking, document: Document): Promise<Result<Ground, AppError>> {
  const { host, state, boot } = ports;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const carried = await readCarriedArguments(ports);
  if (!carried.ok) return carried;
  const isOurs = (link: Link): boolean =>
    isNic(link) ||
    link.kind === "bond" ||
    link.kind === "vlan" ||
    document.wireguard.some(({ name }) => name === link.name);
  const links = network.value.links.filter((link) => isOurs(link) && link.isUp && globalAddresses(link).length > 0);
  const present = links.flatMap((link) => globalAddresses(link).map(({ address }) => address));
  const recorded = state.baseline.get()?.addresses ?? {};
  const missing = goneAddresses(recorded, present);
  const mounts = await readMounts(host, mountPointsOf(document));
  return ok({
    hasDaemon: await hasDaemon(ports),
    hostname: (await readMachine(host)).hostname,
    links: links.map(({ name }) => name),
    addresses: goneAddresses(recorded, []).filter((address) => !missing.includes(address)),
    hasDefaultRoute: defaultRoute(network.value.routes) !== undefined,
    hasNameServer: (await readNameservers(host)).length > 0,
    mounts: mounts.filter(({ mounted }) => mounted).map(({ path }) => path),
    arguments: carried.value.split(" ").filter((argument) => argument !== ""),
    problems: boot.problems ?? [],
  });
}

export async function readCluster({ host, state }: Looking, { role }: Document): Promise<ClusterSnapshot> {
  const silence = await whatIsMissing(host);
  if (silence !== undefined) return { silence };
  const node = kubeletOf(state, role)?.name;
  if (node === undefined) return { pods: [] };
  const report = await askReadiness(host, node, state.bootId);
  const pods = await askPods(host, node);
  return {
    ...(pods && { pods }),
    ...(report?.postedAtMs !== undefined && { isKubeletReporting: true }),
    ...(report?.isReady === true ? {} : { notReady: report?.why ?? "its kubelet has not joined" }),
  };
}

/** Returns the time of this boot by the wall clock as it is set now. */
export const bootTimeMs = (clock: Clock): number => clock.nowMs() - clock.monotonicMs();

/** Captures the Kubernetes health that gate B expects to see again after the reboot. */
export async function recordCluster(ports: Looking, document: Document): Promise<Cluster> {
  const { clock } = ports.host;
  const { pods, ...health } = await readCluster(ports, document);
  if (pods === undefined) return health;
  // If the kubelet is not reporting, its pods' statuses are stale and are not recorded.
  const current = health.notReady === undefined || health.isKubeletReporting === true ? pods : [];
  return {
    ...health,
    waitingPods: describeWaitingPods(pods),
    pods: recordPods(current, clock.nowMs(), bootTimeMs(clock)),
  };
}
