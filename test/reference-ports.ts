/** Generates the rows of docs/reference/ports.md from the table that the firewall's rules come from. */
import { INCOMING_TRAFFIC, type IncomingTraffic } from "../render/firewall/ports.ts";

function formatPort(traffic: IncomingTraffic): string {
  if (traffic.protocol === "any") return "everything";
  if (traffic.protocol === "ip") return `IP protocol ${traffic.numbers.join(", ")}`;
  const protocol = traffic.protocol.toUpperCase();
  if (traffic.port === "listenPort") return `${protocol}, your \`listenPort\``;
  return `${protocol} ${traffic.port}${traffic.k0sField === undefined ? "" : " †"}`;
}

type TableFormatter = (head: readonly string[], body: readonly (readonly string[])[]) => string;

export function renderPortsPage(table: TableFormatter, notice: string): string {
  const incoming = INCOMING_TRAFFIC.map((traffic) => [
    formatPort(traffic),
    traffic.on,
    traffic.from.join(", "),
    traffic.purpose,
  ]);
  const outgoing = [
    ["DHCP", "its address", "set [static addresses](../guides/network.md)"],
    [
      "the DNS servers from DHCP",
      "names, and a probe every two minutes",
      "set `dns.servers`; the probe then goes to those",
    ],
    ["`*.debian.pool.ntp.org`", "the time, if DHCP names no NTP server", "set `time.servers`"],
    [
      "`quay.io`, and with `volumes` also `docker.io`",
      "the images of k0s and the volume provisioner",
      "use [bundles](../guides/offline-images.md) or [mirrors](../guides/proxy-and-registries.md)",
    ],
  ];
  const netboot = [
    ["UDP 67, 4011", "proxyDHCP, which names the boot file and hands out no addresses"],
    ["UDP 69", "TFTP for the iPXE loaders; each transfer continues on a random port"],
    ["TCP 7480", "HTTP for the [PXE files](../guides/netboot.md), only to the listed machines"],
  ];
  return `# Ports

A node's [firewall](../guides/firewall.md) opens the incoming ports below by itself. If another firewall sits between your machines,
allow the same traffic there. ${notice}

## Incoming

_Members_ are the nodes of the cluster. _Operators_ are the machines that run cctl, kubectl, SSH or Prometheus.

${table(["port", "on", "from", "purpose"], incoming)}

† \`k0s.patch\` can move this port. The firewall follows the patch in the node's own document.

With \`ha\`, the node-local load balancer listens on 127.0.0.1, ports 7450 and 7132. See also
[what the firewall does not filter](firewall.md#what-is-not-filtered).

## Outgoing

By default, a node contacts only its cluster and these servers. k0s's telemetry and update check are off.

${table(["server", "for", "to avoid it"], outgoing)}

It also contacts the registries of your pods, and whatever its document names: chart repositories, the URLs of secrets and image bundles,
a release source, an S3 bucket or a log collector.

## Network boot

While \`cctl cluster apply --netboot\` runs, your computer listens on these ports, on the interface that you name.

${table(["port", "purpose"], netboot)}
`;
}
