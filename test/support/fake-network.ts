/**
 * Two cards and a stand-in for networkd, which reads its files at a reload. As the real one, it leaves a bond or a VLAN as it
 * is once that has been made, and an MTU that no file names.
 */
import type { FakeHost } from "./fake-host.ts";

export const CARDS = { eno1: "52:54:00:00:00:01", eno2: "52:54:00:00:00:02" } as const;

export interface FakeNetwork {
  /** What eno1 is leased while no file names it, with 192.0.2.1 as its gateway. */
  lease: string | undefined;
  /** Addresses that answer ARP. */
  routers: readonly string[];
  unplugged: readonly string[];
  /** Bonds and VLANs, with the netdev that each was made from. */
  readonly devices: Map<string, string>;
  readonly mtus: Map<string, number>;
  addressesOf(name: string): readonly string[];
  /** After `host.boot()`: networkd starts with the files that were kept. */
  boot(): void;
}

const valuesOf = (text: string, key: string): string[] =>
  [...text.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].map(([, value = ""]) => value);

export function fakeNetwork(host: FakeHost): FakeNetwork {
  const loaded = new Map<string, string>();
  const isLeased = (name: string): boolean =>
    name === "eno1" && made.lease !== undefined && /^DHCP=(?:yes|ipv4)/m.test(loaded.get(name) ?? "DHCP=yes");
  const reload = (): void => {
    loaded.clear();
    for (const path of host.paths("/etc/systemd/network")) {
      const text = host.text(path) ?? "";
      const [id = ""] = valuesOf(text, "(?:Name|PermanentMACAddress)");
      const name = Object.entries(CARDS).find(([, mac]) => mac === id)?.[0] ?? id;
      if (path.endsWith(".network")) loaded.set(name, text);
      else if (!made.devices.has(name)) made.devices.set(name, text);
      for (const mtu of valuesOf(text, "MTUBytes")) made.mtus.set(name, Number(mtu));
    }
  };
  const made: FakeNetwork = {
    lease: "192.0.2.50/24",
    routers: ["192.0.2.1"],
    unplugged: [],
    devices: new Map(),
    mtus: new Map(),
    addressesOf: (name) =>
      made.unplugged.includes(name)
        ? []
        : [...valuesOf(loaded.get(name) ?? "", "Address"), ...(isLeased(name) ? [made.lease ?? ""] : [])],
    boot() {
      made.devices.clear();
      made.mtus.clear();
      reload();
    },
  };
  const linkOf = (ifname: string, more: object): object => ({
    ifname,
    flags: made.unplugged.includes(ifname) ? ["UP"] : ["UP", "LOWER_UP"],
    addr_info: made.addressesOf(ifname).map((cidr) => ({
      family: cidr.includes(":") ? "inet6" : "inet",
      local: cidr.split("/")[0],
      prefixlen: Number(cidr.split("/")[1]),
      dynamic: cidr === made.lease && isLeased(ifname),
    })),
    ...more,
  });
  const links = (): readonly object[] => [
    ...Object.entries(CARDS).map(([name, address]) => linkOf(name, { address })),
    ...[...made.devices].map(([name, text]) => linkOf(name, { linkinfo: { info_kind: valuesOf(text, "Kind")[0] } })),
    linkOf("kube-bridge", { linkinfo: { info_kind: "bridge" } }),
  ];
  const routes = (): readonly object[] => [
    ...(isLeased("eno1") ? [{ dst: "default", dev: "eno1", gateway: "192.0.2.1", metric: 1024 }] : []),
    ...[...loaded].flatMap(([dev, text]) =>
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
    if (verb === "delete") return { exitCode: made.devices.delete(name) ? 0 : 1 };
    if (verb === "set") made.mtus.set(name, Number(mtu));
    return JSON.stringify(argv.includes("addr") ? links() : argv.includes("-4") ? routes() : []);
  });
  host.programs.set("systemctl", ({ argv }) => {
    if (argv[1] === "reload") reload();
    return "";
  });
  host.programs.set("arping", ({ argv }) => {
    const address = argv.at(-1) ?? "";
    return made.routers.includes(address)
      ? `Unicast reply from ${address} [52:54:00:00:00:FE]  1ms\n`
      : { exitCode: 1 };
  });
  reload();
  return made;
}
