/** Simulates a node on DHCP in 192.0.2.0/24, with the machines on its link, its cluster and a router that can be replaced. */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { readKeptAddress } from "../../provision/kept-address/record.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createDaemonWatches } from "../../supervisor/watches/all.ts";
import { fakeHost } from "./fake-host.ts";
import { putKubeletKubeconfig } from "./fake-kubelet-files.ts";
import { recordBaseline } from "./in-service.ts";

export const SITE_MACS = {
  own: "52:54:00:00:00:11",
  member: "52:54:00:00:00:12",
  stranger: "aa:78:ba:5f:16:28",
  router: "52:54:00:00:00:fe",
} as const;
export const [OLD_LEASE, NEW_LEASE] = ["192.0.2.11", "192.168.1.11"];
export const [OLD_MEMBER, NEW_MEMBER] = ["192.0.2.12", "192.168.1.12"];

interface FakeSite {
  mac: string;
  leasePrefix: number;
  /** The addresses of eth0, in the kernel's order. */
  addresses: { readonly address: string; readonly isLease: boolean }[];
  /** Maps each address that responds to ARP to its MAC address. */
  neighbours: Record<string, string>;
  /** The addresses that respond to a ping through the router. */
  routed: readonly string[];
  /** Maps the name of each other Node to its address. The API server does not respond while it is undefined. */
  nodes: Record<string, string> | undefined;
  areNodesReady: boolean;
  hostNetworkPods: readonly object[];
  readonly evicted: string[];
  readonly nftScripts: string[];
}

export function createLeasedNode(text: string, recorded: RecordedNodeIps = {}) {
  const site: FakeSite = {
    mac: SITE_MACS.own,
    leasePrefix: 24,
    addresses: [{ address: OLD_LEASE, isLease: true }],
    neighbours: { "192.0.2.1": SITE_MACS.router, [OLD_MEMBER]: SITE_MACS.member },
    routed: [],
    nodes: { n2: OLD_MEMBER },
    areNodesReady: true,
    hostNetworkPods: [],
    evicted: [],
    nftScripts: [],
  };
  const listAddresses = (): readonly string[] => site.addresses.map(({ address }) => address);

  function runIp(argv: readonly string[]): unknown {
    const [, object, verb, cidr = ""] = argv;
    const leases = site.addresses.filter(({ isLease }) => isLease);
    if (object === "address") {
      const address = cidr.replace("/24", "");
      const others = site.addresses.filter((own) => own.address !== address);
      setAddresses(verb === "delete" ? others : [...others, { address, isLease: false }]);
    }
    if (argv.includes("-4"))
      return leases.map(({ address }) => ({ dst: "default", dev: "eth0", gateway: address.replace(/\d+$/, "1") }));
    if (!argv.includes("addr")) return [];
    const own = site.addresses.map((each) => ({
      family: "inet",
      local: each.address,
      prefixlen: each.isLease ? site.leasePrefix : 24,
      dynamic: each.isLease,
    }));
    return [{ ifname: "eth0", address: site.mac, flags: ["UP", "LOWER_UP"], addr_info: own }];
  }

  function respond(path: string): unknown {
    const toNode = (name: string, address: string | undefined): object => ({
      metadata: { name },
      status: {
        addresses: [{ type: "InternalIP", address }],
        conditions: [{ type: "Ready", status: site.areNodesReady ? "True" : "Unknown" }],
      },
    });
    if (path.endsWith("/eviction")) site.evicted.push(path.split("/").at(-2) ?? "");
    if (path.endsWith("/pods")) return { items: site.hostNetworkPods };
    if (path.endsWith("/nodes/n1")) return toNode("n1", listAddresses()[0]);
    return { items: Object.entries({ n1: OLD_LEASE, ...site.nodes }).map(([name, address]) => toNode(name, address)) };
  }

  const host = fakeHost({
    programs: {
      ip: ({ argv }) => JSON.stringify(runIp(argv)),
      arping({ argv }) {
        const mac = site.neighbours[argv.at(-1) ?? ""];
        return mac === undefined ? "" : `Unicast reply from ${argv.at(-1)} [${mac.toUpperCase()}]  0.609ms\n`;
      },
      ping: ({ argv }) => ({ exitCode: site.routed.includes(argv.at(-1) ?? "") ? 0 : 1 }),
      systemctl: () => "",
      nft({ stdinText }) {
        site.nftScripts.push(stdinText);
        return "";
      },
      networkctl() {
        setAddresses(site.addresses.toSorted((a, b) => Number(a.isLease) - Number(b.isLease)));
        return "";
      },
    },
    http: async ({ url }) =>
      site.nodes === undefined
        ? fail("timeout", "timed out")
        : ok({ status: 200, url, body: new TextEncoder().encode(JSON.stringify(respond(new URL(url).pathname))) }),
  });

  function setAddresses(addresses: FakeSite["addresses"]): void {
    site.addresses = addresses;
    host.put("/proc/net/fib_trie", addresses.map(({ address }) => `  |-- ${address}\n     /32 host LOCAL\n`).join(""));
    host.put("/proc/net/route", listAddresses().join("\n"));
  }

  const state = createInMemoryState();
  function apply(next: string, addresses: RecordedNodeIps): void {
    const { document, findings } = parseDocument(next, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    if (document === undefined) throw new Error(JSON.stringify(findings));
    recordBaseline(state, next, { addresses });
  }
  apply(text, recorded);
  state.meta.set("in-service-at-ms", "1");
  putKubeletKubeconfig(host, text.includes("role: worker") ? `${OLD_MEMBER}:6443` : "localhost:6443");
  putKubeletKubeconfig(host, "localhost:6443", ADMIN_KUBECONFIG_PATH);
  setAddresses(site.addresses);
  const paths = nodePaths();
  const daemon = { host, state, paths, config: {} } as unknown as Parameters<typeof createDaemonWatches>[0];
  let watches = createDaemonWatches(daemon);

  /** Gives the node another lease. Its other addresses stay. */
  function setLease(address: string): void {
    const others = site.addresses.filter((own) => !own.isLease && own.address !== address);
    setAddresses([...others, { address, isLease: true }]);
  }

  return {
    site,
    host,
    state,
    paths,
    apply,
    setLease,
    setAddresses,
    listAddresses,
    readKept: () => readKeptAddress(host, paths),
    listEvents: (): readonly string[] => state.events.last().map(({ message }) => message),
    listProblems: () => watches.lease.healthProblems(),
    /** Gives the node and the member leases in another subnet, which stops their cluster. */
    replaceRouter(): void {
      site.neighbours = { "192.168.1.1": SITE_MACS.router, [NEW_MEMBER]: SITE_MACS.member };
      site.nodes = undefined;
      setLease(NEW_LEASE);
    },
    async reboot(): Promise<void> {
      host.sync();
      host.boot();
      setAddresses(site.addresses.filter(({ isLease }) => isLease));
      watches = createDaemonWatches(daemon);
      // A loop that is stopped at once only loads its memory.
      await watches.followLease.watch(AbortSignal.abort());
    },
    async pollFor(seconds: number): Promise<void> {
      for (let elapsed = 0; elapsed <= seconds; elapsed += 10) {
        await watches.lease.round();
        await watches.followLease.round();
        await watches.etcdSource.round();
        await host.clock.sleep(10_000);
      }
    },
  };
}
