/** A host on the lab's bridge that is neither a member of the cluster nor an operator. */
import { readlinkSync } from "node:fs";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import { BRIDGE_NAME, formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import { startBackgroundProcess } from "../../../sandbox/container/process.ts";
import { until } from "../../../sandbox/until.ts";
import { type NamespacePrefix, runIpCommands } from "../../netboot/lan.ts";

export interface Outsider {
  readonly enter: NamespacePrefix;
  close(): void;
}

export async function addOutsider({ network }: ContainerLab): Promise<Outsider> {
  const holder = startBackgroundProcess(["unshare", "--net", "sleep", "infinity"], "/dev/null", false);
  const path = `/proc/${holder.pid}/ns/net`;
  // Until unshare has run, this path still names the host's namespace.
  await until("a new network namespace", async () => readlinkSync(path) !== readlinkSync("/proc/self/ns/net"));
  const enter = ["nsenter", `--net=${path}`];
  await runIpCommands(network.enter, [
    `link add outsider type veth peer eth0 netns ${holder.pid}`,
    `link set outsider master ${BRIDGE_NAME} up`,
  ]);
  await runIpCommands(enter, ["link set eth0 up", `address add ${formatTestNetworkIp(200)}/24 dev eth0`]);
  return { enter, close: () => holder.kill("SIGKILL") };
}
