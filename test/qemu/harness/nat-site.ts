/** Puts a test LAN behind a NAT router with DHCP and DNS, and a WireGuard hub on the router's other side. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { runProgramOrThrow, startBackgroundProcess } from "../../../sandbox/container/process.ts";
import { startWireguard, type WireguardHost } from "../../firewall/wireguard-host.ts";
import { LAN_ROUTER_ADDRESS, runIpCommands, type TestLan } from "../../netboot/lan.ts";

export const HUB_ENDPOINT = "hub.example.net:51820";
const HUB_ADDRESS = "198.51.100.1";
const NAT_RULES = `table ip router {
  chain postrouting { type nat hook postrouting priority srcnat; oifname wan masquerade random; }
  chain forward { type filter hook forward priority filter; iifname wan ct state new drop; }
}
`;

export interface NatSite {
  /** The hub has the tunnel address 10.200.0.1/16, and no route to the LAN. */
  readonly hub: WireguardHost;
  /** Replaces the router's address in 198.51.100.0/24. The kernel drops the NAT mappings with the old one. */
  setPublicAddress(address: string): Promise<unknown>;
  /** While the hub is down, its name does not resolve either. */
  setHubUp(isUp: boolean): Promise<unknown>;
  close(): Promise<unknown>;
}

/** The router leases `address` to the LAN's only DHCP client. */
export async function createNatSite(lan: TestLan, address: string): Promise<NatSite> {
  const [router, outside] = [await lan.addHost(LAN_ROUTER_ADDRESS), await lan.addHost("192.0.2.250")];
  await runIpCommands(router, [
    "route delete default",
    `link add wan up type veth peer wan netns ${outside.at(-1)?.split("/")[2]}`,
    "address add 198.51.100.7/24 dev wan",
  ]);
  await runIpCommands(outside, ["link delete eth0", `address add ${HUB_ADDRESS}/24 dev wan`, "link set wan up"]);
  await runProgramOrThrow([...router, "sysctl", "net.ipv4.ip_forward=1"]);
  await runProgramOrThrow([...router, "nft", "-f", "-"], undefined, NAT_RULES);
  const hosts = join(lan.directory, "hosts");
  const publishName = (isUp: boolean): void => writeFileSync(hosts, isUp ? `${HUB_ADDRESS} hub.example.net\n` : "");
  publishName(true);
  const options = "--no-daemon --conf-file=/dev/null --log-facility=- --no-resolv --no-hosts --leasefile-ro --no-ping";
  const dnsmasq = startBackgroundProcess(
    [
      ...router,
      "dnsmasq",
      ...options.split(" "),
      "--local=/#/",
      `--addn-hosts=${hosts}`,
      `--dhcp-range=${address},${address}`,
    ],
    join(lan.directory, "dnsmasq.log"),
    false,
  );
  const hub = await startWireguard(lan, outside, ["10.200.0.1/16"]);
  return {
    hub,
    setPublicAddress: (next) => runIpCommands(router, ["address flush dev wan", `address add ${next}/24 dev wan`]),
    setHubUp(isUp) {
      publishName(isUp);
      dnsmasq.kill("SIGHUP");
      return runIpCommands(outside, [`link set wan ${isUp ? "up" : "down"}`]);
    },
    close() {
      dnsmasq.kill();
      return Promise.all([dnsmasq.exited, hub.stop()]);
    },
  };
}
