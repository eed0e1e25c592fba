/** Gives a container node the tunnels of a mesh in user space, because the host's kernel may have neither WireGuard nor IPIP. */
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { startBackgroundProcess } from "../../../sandbox/container/process.ts";

/**
 * Creates a container's interface `wg0` with wireguard-go once Corium has written its netdev file, because Corium
 * refuses a name that is taken. `config` is for `wg setconf`.
 */
export async function provideUserspaceWireguard({ directory, shell }: ContainerNode, config: string): Promise<void> {
  copyFileSync(Bun.which("wireguard-go") ?? "wireguard-go", join(directory, "var/wireguard-go"));
  writeFileSync(join(directory, "var/wg0.conf"), config);
  const script = `until grep -qs wg0 /etc/systemd/network/*.netdev; do sleep 0.2; done
/var/wireguard-go wg0 && wg setconf wg0 /var/wg0.conf`;
  // networkd would ignore an interface of another kind than its netdev file says, so that file must not match.
  const dropIns = "/run/systemd/network/50-corium-wg0.netdev.d";
  await shell.must(`mkdir ${dropIns} && printf '[Match]\\nVirtualization=no\\n' >${dropIns}/container.conf`);
  await shell.must(`systemd-run --quiet --remain-after-exit sh -c '${script}'`);
}

/** Does what kube-router would do for one peer. Returns the process that carries the tunnel. */
export async function startUserspaceIpip(
  node: ContainerNode,
  { local, remote, podCidr }: Readonly<Record<"local" | "remote" | "podCidr", string>>,
): Promise<Bun.Subprocess> {
  const ends = ["TUN,tun-name=tun-peer,iff-no-pi,iff-up", `IP4-DATAGRAM:${remote}:4,bind=${local}`];
  const argv = ["nsenter", "--net", `--target=${node.initPid()}`, "socat", ...ends];
  const tunnel = startBackgroundProcess(argv, join(node.directory, "ipip.log"), false);
  await node.shell.must(`until ip link set tun-peer mtu 1400 up; do sleep 0.1; done
ip route replace ${podCidr} dev tun-peer src ${local} && ip route replace ${remote} dev tun-peer table 77`);
  return tunnel;
}
