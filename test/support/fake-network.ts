/**
 * Simulates two network interfaces and networkd, which reads its files on reload. Like the real one, it never changes
 * an existing bond or VLAN, or resets an MTU that no file sets.
 */
import type { FakeHost } from "./fake-host.ts";

export const FAKE_INTERFACE_MACS = { eno1: "52:54:00:00:00:01", eno2: "52:54:00:00:00:02" } as const;

export interface FakeNetwork {
  /** The DHCP lease of eno1 unless a file turns DHCP off for it. The gateway is 192.0.2.1. */
  lease: string | undefined;
  /** The lease of eno2, whose gateway is the first address of its /24. Its default route is listed before that of eno1. */
  secondLease?: string | undefined;
  /** Set if the leases come without a gateway. */
  hasNoGateway?: boolean;
  /** The lease of usb0, which exists only with it. */
  bmcLease?: string | undefined;
  /** Addresses that answer ARP. */
  routers: readonly string[];
  unplugged: readonly string[];
  /** The bonds and VLANs, each with the netdev file it was created from. */
  readonly devices: Map<string, string>;
  readonly mtus: Map<string, number>;
  addressesOf(name: string): readonly string[];
  /** Call this after `host.boot()` to start networkd with the persisted files. */
  boot(): void;
}

const valuesOf = (text: string, key: string): string[] =>
  [...text.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].map(([, value = ""]) => value);

export function fakeNetwork(host: FakeHost): FakeNetwork {
  const loaded = new Map<string, string>();
  const leaseOf = (name: string): string | undefined =>
    ({ eno1: network.lease, eno2: network.secondLease, usb0: network.bmcLease })[name];
  const isLeased = (name: string): boolean =>
    leaseOf(name) !== undefined &&
    !network.unplugged.includes(name) &&
    /^DHCP=(?:yes|ipv4)/m.test(loaded.get(name) ?? "DHCP=yes");
  const parentOf = (vlan: string): string | undefined =>
    [...loaded].find(([, text]) => valuesOf(text, "VLAN").includes(vlan))?.[0];
  const reload = (): void => {
    loaded.clear();
    const netdevs = new Map<string, string>();
    // The first file that matches a link wins.
    for (const path of host.paths("/etc/systemd/network").toSorted().toReversed()) {
      const text = host.text(path) ?? "";
      const [id = ""] = valuesOf(text, "(?:Name|PermanentMACAddress)");
      const name = Object.entries(FAKE_INTERFACE_MACS).find(([, mac]) => mac === id)?.[0] ?? id;
      if (path.endsWith(".network")) loaded.set(name, text);
      else netdevs.set(name, text);
      for (const mtu of valuesOf(text, "MTUBytes")) network.mtus.set(name, Number(mtu));
    }
    for (const [name, text] of [...netdevs].toReversed())
      if (!network.devices.has(name) && (!text.includes("Kind=vlan") || parentOf(name) !== undefined))
        network.devices.set(name, text);
  };
  const network: FakeNetwork = {
    lease: "192.0.2.50/24",
    routers: ["192.0.2.1"],
    unplugged: [],
    devices: new Map(),
    mtus: new Map(),
    addressesOf: (name) =>
      network.unplugged.includes(name)
        ? []
        : [...valuesOf(loaded.get(name) ?? "", "Address"), ...(isLeased(name) ? [leaseOf(name) ?? ""] : [])],
    boot() {
      network.devices.clear();
      network.mtus.clear();
      reload();
    },
  };
  const linkOf = (ifname: string, more: object): object => ({
    ifname,
    flags: network.unplugged.includes(ifname) ? ["UP"] : ["UP", "LOWER_UP"],
    addr_info: network.addressesOf(ifname).map((cidr) => ({
      family: cidr.includes(":") ? "inet6" : "inet",
      local: cidr.split("/")[0],
      prefixlen: Number(cidr.split("/")[1]),
      dynamic: cidr === leaseOf(ifname) && isLeased(ifname),
    })),
    group: valuesOf(loaded.get(ifname) ?? "", "Group")[0] ?? "default",
    ...more,
  });
  const links = (): readonly object[] => [
    ...Object.entries(FAKE_INTERFACE_MACS).map(([name, address]) => linkOf(name, { address })),
    ...(network.bmcLease === undefined ? [] : [linkOf("usb0", { address: "02:00:00:00:00:99" })]),
    ...[...network.devices].map(([name, text]) =>
      linkOf(name, {
        address: Object.entries(FAKE_INTERFACE_MACS).find(([nic]) => nic === parentOf(name))?.[1],
        linkinfo: { info_kind: valuesOf(text, "Kind")[0] },
      }),
    ),
    linkOf("kube-bridge", { linkinfo: { info_kind: "bridge" } }),
  ];
  const routes = (): readonly object[] => [
    ...["eno2", "eno1"]
      .filter((dev) => isLeased(dev) && network.hasNoGateway !== true)
      .map((dev) => ({ dst: "default", dev, gateway: leaseOf(dev)?.replace(/\d+\/\d+$/, "1"), metric: 1024 })),
    ...[...loaded].toReversed().flatMap(([dev, text]) =>
      valuesOf(text, "Destination=0.0.0.0/0\nGateway").map((gateway) => ({
        dst: "default",
        dev,
        gateway,
        metric: 100,
      })),
    ),
  ];
  host.programs.set("ip", ({ argv }) => {
    const [, , verb, , name = "", , mtu] = argv;
    if (verb === "delete") return { exitCode: network.devices.delete(name) ? 0 : 1 };
    if (verb === "set") network.mtus.set(name, Number(mtu));
    return JSON.stringify(argv.includes("addr") ? links() : argv.includes("-4") ? routes() : []);
  });
  host.programs.set("systemctl", ({ argv }) => {
    if (argv[1] === "reload") reload();
    return "";
  });
  host.programs.set("arping", ({ argv }) => {
    const address = argv.at(-1) ?? "";
    return network.routers.includes(address)
      ? `Unicast reply from ${address} [52:54:00:00:00:FE]  1ms\n`
      : { exitCode: 1 };
  });
  reload();
  return network;
}
