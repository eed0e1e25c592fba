import { describe, expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import type { NetworkLink, LinkAddress, MachineFacts } from "../machine/facts.ts";
import { renderK0sConfig } from "../../k0s/render.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { findLostNodeAddresses, selectNodeAddresses } from "../machine/addresses.ts";
import { lintBootstrap } from "./lint.ts";
import type { NetworkConflictProbeResults } from "./probe-model.ts";

const address = (cidr: string, isDynamic = false): LinkAddress => {
  const [ip = "", prefix = "24"] = cidr.split("/");
  return { family: ip.includes(":") ? 6 : 4, address: ip, prefix: Number(prefix), scope: "global", isDynamic };
};
const nic = (name: string, ...cidrs: string[]): NetworkLink => ({
  name,
  mac: "52:54:00:00:00:01",
  mtu: 1500,
  isUp: true,
  hasCarrier: true,
  isLoopback: false,
  addresses: cidrs.map((cidr) => address(cidr)),
});
const machineFacts = (changes: Partial<MachineFacts> = {}): MachineFacts => ({
  hostname: "n1",
  machineId: "0".repeat(32),
  links: [nic("eth0", "192.168.1.10/24")],
  routes: [{ family: 4, destination: "default", device: "eth0", gateway: "192.168.1.1", metric: 100 }],
  nameservers: ["192.168.1.1"],
  memoryBytes: 4 * 1024 ** 3,
  kernel: "6.12.0",
  hasCgroup2: true,
  oldK0s: [],
  k0sVersion: "v1.36.4+k0s.1-sim",
  ...changes,
});
const lint = (
  document: Document,
  facts = machineFacts(),
  probes: NetworkConflictProbeResults = { responding: [] },
  hasK0sRecord = false,
) => lintBootstrap({ document, facts, probes, hasK0sRecord });
const findingCodes = (...args: Parameters<typeof lint>): string[] => lint(...args).map(({ code }) => code);

const haDocument = (virtualIP: string, overrides: Partial<Document["ha"]> = {}): Document =>
  makeDocument({
    role: "controller",
    cluster: { name: "c", endpoint: "192.168.1.50", subjectAltNames: [] },
    ha: { enabled: true, virtualIP, authPass: "x", unicastPeers: [], ...overrides },
  });

describe("first-boot checks", () => {
  test("reports nothing for a suitable machine", () => {
    expect(lint(makeDocument())).toEqual([]);
    expect(lint(haDocument("192.168.1.50/24"))).toEqual([]);
  });

  test("warns if the virtual IP's prefix length differs from the network's", () => {
    const [wide, ...more] = lint(haDocument("192.168.1.50/16"));
    expect([wide?.severity, wide?.code, wide?.hint, more]).toEqual([
      "warning",
      "vip-prefix",
      "use 192.168.1.50/24",
      [],
    ]);
    expect(findingCodes(haDocument("192.168.1.50/25"))).toEqual(["vip-prefix"]);
    expect(findingCodes(haDocument("192.168.1.50/32"))).toEqual([]);
  });

  test("reports all problems at once", () => {
    const found = findingCodes(
      makeDocument({ kubernetes: { version: "v1.35.8+k0s.1" } }),
      machineFacts({ hasCgroup2: false, memoryBytes: 1, oldK0s: ["pki", "etcd"], nameservers: ["10.96.0.10"] }),
    );
    expect(found).toEqual(["no-cgroup2", "memory", "k0s-version", "old-k0s", "range-overlap"]);
  });

  test.each([
    [false, "error"],
    [true, "warning"],
  ] as const)(
    "when a restore is %p, another patch version of k0s in the document is a finding of severity %s",
    (isRestore, severity) => {
      const document = makeDocument({ kubernetes: { version: "v1.36.3+k0s.2" } });
      const input = { document, facts: machineFacts(), probes: { responding: [] }, hasK0sRecord: false, isRestore };
      expect(lintBootstrap(input)).toMatchObject([{ code: "k0s-version", severity }]);
    },
  );

  test("refuses existing k0s data unless an earlier attempt on this node created it", () => {
    const facts = machineFacts({ oldK0s: ["pki"] });
    expect(findingCodes(makeDocument(), facts)).toEqual(["old-k0s"]);
    expect(findingCodes(makeDocument(), facts, { responding: [] }, true)).toEqual([]);
  });

  test("names the interface whose network overlaps the pod range", () => {
    const [finding] = lint(makeDocument(), machineFacts({ links: [nic("eth0", "10.244.7.2/24")], nameservers: [] }));
    expect(finding).toMatchObject({ code: "range-overlap", path: "network.podCIDR" });
    expect(finding?.message).toContain("eth0");
  });

  test("refuses a virtual IP that is off the subnet, a boundary address, the node's own or the gateway", () => {
    expect(findingCodes(haDocument("10.0.0.5/24"))).toEqual(["vip-off-subnet"]);
    expect(findingCodes(haDocument("192.168.1.255/24"))).toEqual(["vip-boundary"]);
    expect(findingCodes(haDocument("192.168.1.0/24"))).toEqual(["vip-boundary"]);
    expect(findingCodes(haDocument("192.168.1.10/24"))).toEqual(["vip-own"]);
    const ipv6Machine = machineFacts({ links: [nic("eth0", "192.168.1.10/24", "fd00::10/64")] });
    expect(findingCodes(haDocument("fd00::/64"), ipv6Machine)).toEqual(["vip-boundary"]);
    expect(findingCodes(haDocument("fd00::50/64"), ipv6Machine)).toEqual([]);
    expect(findingCodes(haDocument("192.168.1.1/24"))).toEqual(["vip-gateway"]);
    expect(findingCodes(haDocument("192.168.1.50/24", { interface: "eth7" }))).toEqual(["no-link"]);
  });

  test("accepts a MAC address as the virtual IP's interface if exactly one link has it", () => {
    const [eth0, eth1] = [nic("eth0", "192.168.1.10/24"), nic("eth1", "192.168.1.11/24")];
    const withInterface = (mac: string): Document => haDocument("192.168.1.50/24", { interface: mac });
    const links = [
      { ...eth0, mac: "52:54:00:00:00:0a" },
      { ...eth1, mac: "52:54:00:00:00:0b" },
    ];
    expect(findingCodes(withInterface("52:54:00:00:00:0B"), machineFacts({ links }))).toEqual([]);
    const [none] = lint(withInterface("52:54:00:00:00:0c"), machineFacts({ links }));
    expect(none).toMatchObject({ code: "no-link", path: "ha.interface" });
    expect(none?.hint).toContain("eth1 (52:54:00:00:00:0b)");
    const [several] = lint(
      withInterface("52:54:00:00:00:0a"),
      machineFacts({ links: links.map((link) => ({ ...link, mac: "52:54:00:00:00:0a" })) }),
    );
    expect(several?.message).toBe("2 interfaces have the MAC address '52:54:00:00:00:0a': eth0, eth1");
  });

  test("refuses to create a cluster at a virtual IP that is in use, and suggests joining", () => {
    const probes = { responding: ["192.168.1.50:6443"], holders: ["52:54:00:00:00:02"] };
    const [finding] = lint(haDocument("192.168.1.50/24"), machineFacts(), probes);
    expect(finding).toMatchObject({ code: "cluster-exists", hint: "give this node a join token" });
    expect(findingCodes({ ...haDocument("192.168.1.50/24"), join: { token: "t" } }, machineFacts(), probes)).toEqual(
      [],
    );
    const [taken] = lint(haDocument("192.168.1.50/24"), machineFacts(), { ...probes, responding: [] });
    expect(taken).toMatchObject({ code: "vip-taken", path: "ha.virtualIP" });
    expect(taken?.message).toContain("52:54:00:00:00:02");
    expect(findingCodes(haDocument("192.168.1.50/24"), machineFacts(), probes, true)).toEqual([]);
  });

  test("refuses the node's own address among the unicast peers", () => {
    const peers = ["192.168.1.11", "192.168.1.10"];
    expect(lint(haDocument("192.168.1.50/24", { unicastPeers: peers }))).toMatchObject([
      { code: "peer-own", severity: "error", path: "ha.unicastPeers[1]" },
    ]);
    expect(findingCodes(haDocument("192.168.1.50/24", { unicastPeers: ["192.168.1.11"] }))).toEqual([]);
  });

  test("refuses a virtual router id that another cluster on the network uses", () => {
    const heard = [
      { from: "192.168.1.77", virtualRouterId: 60 },
      { from: "192.168.1.78", virtualRouterId: 51 },
    ];
    const [finding] = lint(haDocument("192.168.1.50/24", { virtualRouterID: 60 }), machineFacts(), {
      responding: [],
      heard,
    });
    expect(finding).toMatchObject({ code: "vrid-taken", severity: "error", path: "ha.virtualRouterID" });
    expect(finding?.message).toContain("192.168.1.77");
    expect(finding?.hint).toContain("in use: 51, 60");
    // If the document sets no virtual router id, k0s's default applies.
    expect(findingCodes(haDocument("192.168.1.50/24"), machineFacts(), { responding: [], heard })).toEqual([
      "vrid-taken",
    ]);
    expect(
      findingCodes(haDocument("192.168.1.50/24", { virtualRouterID: 61 }), machineFacts(), { responding: [], heard }),
    ).toEqual([]);
    expect(
      findingCodes({ ...haDocument("192.168.1.50/24"), join: { token: "t" } }, machineFacts(), {
        responding: [],
        heard,
      }),
    ).toEqual([]);
  });

  test("refuses an endpoint name that does not resolve to the virtual IP, and shows its address", () => {
    const document = {
      ...haDocument("192.168.1.50/24"),
      cluster: { name: "c", endpoint: "k.example", subjectAltNames: [] },
    };
    const [finding] = lint(document, machineFacts(), { responding: [], endpointAddresses: ["192.0.2.9"] });
    expect(finding?.message).toContain("192.0.2.9");
    expect(findingCodes(document, machineFacts(), { responding: [], endpointAddresses: ["192.168.1.50"] })).toEqual([]);
  });

  test("refuses allowedIPs that cover the LAN, the service range or a peer's endpoint", () => {
    const overlay = (allowedIPs: string[], endpoint = "203.0.113.1:51820"): Document =>
      makeDocument({
        wireguard: [
          {
            name: "wg0",
            address: ["10.10.0.2/24"],
            nodeAddress: true,
            generateKey: true,
            peers: [{ publicKey: "k", endpoint, allowedIPs }],
          },
        ],
      });
    expect(findingCodes(overlay(["10.10.0.0/24"]))).toEqual([]);
    expect(findingCodes(overlay(["192.168.0.0/16"]))).toEqual(["overlay-swallows"]);
    expect(findingCodes(overlay(["10.100.0.0/16"]))).toEqual(["overlay-swallows"]);
    expect(findingCodes(overlay(["203.0.113.0/24"]))).toEqual(["overlay-swallows"]);
    expect(findingCodes(overlay(["0.0.0.0/0"])).length).toBe(3);
    expect(findingCodes(overlay(["::/0"], "[2001:db8::1]:51820"))).toEqual(["overlay-swallows"]);
  });

  test("refuses allowedIPs that cover the virtual IP", () => {
    const peers = [{ publicKey: "k", allowedIPs: ["192.168.1.50/32"] }];
    const overlay = { name: "wg0", address: ["10.10.0.2/24"], nodeAddress: false, generateKey: true, peers };
    const found = lint({ ...haDocument("192.168.1.50/24"), wireguard: [overlay] });
    expect(found.map(({ path, message }) => `${path}: ${message}`)).toContain(
      "wireguard[0].peers[0].allowedIPs[0]: '192.168.1.50/32' would route the virtual IP (192.168.1.50) into the WireGuard tunnel",
    );
  });

  test("refuses allowedIPs that cover a peer's resolved address, and accepts a name that does not resolve", () => {
    const peers = [{ publicKey: "k", endpoint: "hub.example.net:51820", allowedIPs: ["203.0.113.0/24"] }];
    const overlay = { name: "wg0", address: ["10.10.0.2/24"], nodeAddress: false, generateKey: true, peers };
    const document = makeDocument({ wireguard: [overlay] });
    const codesWhenResolvedTo = (...addresses: string[]) =>
      findingCodes(document, machineFacts(), {
        responding: [],
        overlayEndpoints: [{ name: "hub.example.net", addresses }],
      });
    expect(codesWhenResolvedTo("203.0.113.9")).toEqual(["overlay-swallows"]);
    expect(codesWhenResolvedTo("198.51.100.9")).toEqual([]);
    expect(codesWhenResolvedTo()).toEqual([]);
  });

  test("warns if the overlay's MTU is too large for the uplink, and suggests a value", () => {
    const overlay = (endpoint: string, mtu?: number): Document => {
      const peers = [{ publicKey: "k", endpoint, allowedIPs: ["10.10.0.3/32"] }];
      const spec = { name: "wg0", address: ["10.10.0.2/24"], nodeAddress: false, generateKey: true, peers };
      return makeDocument({ wireguard: [{ ...spec, ...(mtu === undefined ? {} : { mtu }) }] });
    };
    const lowMtuMachine = machineFacts({ links: [{ ...nic("eth0", "192.168.1.10/24"), mtu: 1450 }] });
    expect(lint(overlay("203.0.113.1:51820"), lowMtuMachine)).toMatchObject([
      {
        code: "overlay-mtu",
        severity: "warning",
        path: "wireguard[0].mtu",
        hint: "set mtu to at most 1390 on both ends of the tunnel",
      },
    ]);
    expect(lint(overlay("[2001:db8::1]:51820"), lowMtuMachine)[0]?.hint).toBe(
      "set mtu to at most 1370 on both ends of the tunnel",
    );
    expect(findingCodes(overlay("203.0.113.1:51820", 1390), lowMtuMachine)).toEqual([]);
    expect(findingCodes(overlay("203.0.113.1:51820"))).toEqual([]);
  });

  test.each([
    ["2001:db8::5/64", true, ["leased-address"]],
    ["2001:db8::5/64", false, []],
    ["fd00:7::5/64", true, []],
  ])("under dual stack, the address %s (dynamic: %p) gives the warnings %p", (ipv6, isDynamic, codes) => {
    const addresses = [address("192.168.1.10/24"), address(ipv6, isDynamic)];
    const facts = machineFacts({ links: [{ ...nic("eth0"), addresses }] });
    const k0s = { patch: { spec: { network: { dualStack: { enabled: true } } } } };
    expect<readonly string[]>(findingCodes(makeDocument({ role: "single", k0s }), facts)).toEqual(codes);
    expect(findingCodes(makeDocument({ role: "single" }), facts)).toEqual([]);
  });

  test("warns if a controller's address comes from DHCP", () => {
    const facts = machineFacts({ links: [{ ...nic("eth0"), addresses: [address("192.168.1.10/24", true)] }] });
    expect(lint(makeDocument({ role: "controller" }), facts)).toMatchObject([
      { code: "leased-address", severity: "warning" },
    ]);
    expect(findingCodes(makeDocument({ role: "worker" }), facts)).toEqual([]);
  });
});

describe("recorded addresses", () => {
  const twoNicMachine = machineFacts({ links: [nic("eth0", "192.168.1.10/24"), nic("eth1", "10.0.0.10/24")] });

  test("never records the virtual IP as the node, API or peer address", () => {
    const holder = machineFacts({
      links: [nic("eth0", "192.168.1.50/24", "192.168.1.10/24"), nic("eth1", "10.0.0.10/24")],
    });
    const recorded = selectNodeAddresses(haDocument("192.168.1.50/24", { unicastPeers: ["192.168.1.11"] }), holder);
    expect(recorded).toEqual({
      apiAddress: "192.168.1.10",
      peerAddress: "192.168.1.10",
      nodeIp: "192.168.1.10",
      unicastSourceIp: "192.168.1.10",
    });
  });

  test("never records an IPv6 virtual IP, in any notation", () => {
    const holder = machineFacts({ links: [nic("eth0", "fd00:0::50/64", "fd00::10/64"), nic("eth1", "10.0.0.10/24")] });
    const recorded = selectNodeAddresses(haDocument("fd00::50/64", { unicastPeers: ["fd00::11"] }), holder);
    expect(new Set(Object.values(recorded))).toEqual(new Set(["fd00::10"]));
    expect(Object.keys(recorded).toSorted()).toEqual(["apiAddress", "nodeIp", "peerAddress", "unicastSourceIp"]);
  });

  test("prefers a stable address to a temporary or deprecated one", () => {
    const temporary = { ...address("fd00::99/64"), isTransient: true as const };
    const link = { ...nic("eth0"), addresses: [temporary, address("fd00::10/64")] };
    expect(selectNodeAddresses(haDocument("fd00::50/64"), machineFacts({ links: [link] })).nodeIp).toBe("fd00::10");
    const only = machineFacts({ links: [{ ...link, addresses: [temporary] }] });
    expect(selectNodeAddresses(haDocument("fd00::50/64"), only).nodeIp).toBe("fd00::99");
  });

  test("finds recorded addresses that are no longer on any interface", () => {
    const recorded = { apiAddress: "192.168.1.10", peerAddress: "192.168.1.10", nodeIp: "fd00::10" };
    expect(findLostNodeAddresses(recorded, ["192.168.1.10", "fd00:0:0::10"])).toEqual([]);
    expect(findLostNodeAddresses(recorded, ["192.168.1.11", "fd00::10"])).toEqual(["192.168.1.10"]);
    expect(findLostNodeAddresses({}, ["192.168.1.11"])).toEqual([]);
  });

  test("pins the kubelet's address in its unit, so that an address added later has no effect", () => {
    const document = haDocument("192.168.1.50/24", { unicastPeers: ["192.168.1.11"] });
    const recorded = selectNodeAddresses(document, machineFacts());
    expect(recorded.nodeIp).toBe("192.168.1.10");
    expect(renderK0sConfig({ document, addresses: recorded }).installArgv).toContain("--node-ip=192.168.1.10");
    const later = machineFacts({ links: [nic("eth0", "10.0.0.99/24", "192.168.1.50/24", "192.168.1.10/24")] });
    // A node in service renders from the recorded addresses, not from those the machine has now.
    expect(
      findLostNodeAddresses(
        recorded,
        later.links.flatMap(({ addresses }) => addresses.map((each) => each.address)),
      ),
    ).toEqual([]);
  });

  test("lets k0s choose with one NIC, and uses the default route's address with several", () => {
    expect(selectNodeAddresses(makeDocument(), machineFacts())).toEqual({});
    expect(selectNodeAddresses(makeDocument({ role: "worker" }), twoNicMachine)).toEqual({ nodeIp: "192.168.1.10" });
  });

  test("records both stable addresses of the default route's link for a dual-stack cluster", () => {
    const dual = makeDocument({
      role: "worker",
      k0s: { patch: { spec: { network: { dualStack: { enabled: true } } } } },
    });
    const temporary = { ...address("fd00::99/64"), isTransient: true as const };
    const link = { ...nic("eth0"), addresses: [address("192.168.1.10/24"), temporary, address("fd00::10/64")] };
    const expected = { nodeIp: "192.168.1.10", secondNodeIp: "fd00::10" };
    expect(selectNodeAddresses(dual, machineFacts({ links: [link] }))).toEqual(expected);
    expect(
      selectNodeAddresses(dual, machineFacts({ links: [link, nic("eth1", "10.0.0.10/24", "fd01::10/64")] })),
    ).toEqual(expected);
    expect(selectNodeAddresses(dual, machineFacts())).toEqual({ nodeIp: "192.168.1.10" });
    expect(selectNodeAddresses(makeDocument({ role: "worker" }), machineFacts({ links: [link] }))).toEqual({});
  });

  test("prefers the address of an overlay that sets nodeAddress", () => {
    const overlay = {
      name: "wg0",
      address: ["fd10::2/64", "10.10.0.2/24"],
      nodeAddress: true,
      generateKey: true,
      peers: [],
    };
    expect(selectNodeAddresses(makeDocument({ role: "controller", wireguard: [overlay] }), twoNicMachine).nodeIp).toBe(
      "10.10.0.2",
    );
  });
});

test("refuses an overlay that has the name of a network interface", () => {
  const overlay = (name: string): Document =>
    makeDocument({
      role: "single",
      wireguard: [{ name, address: ["10.9.0.1/24"], nodeAddress: false, generateKey: true, peers: [] }],
    } as Partial<Document>);
  expect(findingCodes(overlay("eth0"))).toContain("overlay-name");
  expect(findingCodes(overlay("wg0"))).not.toContain("overlay-name");
  const links = [...machineFacts().links, { ...nic("wg0", "10.9.0.1/24"), kind: "wireguard" }];
  expect(findingCodes(overlay("wg0"), machineFacts({ links }))).not.toContain("overlay-name");
});

test("refuses registries on k0s 1.35", () => {
  const text = "role: single\nregistries: [{host: docker.io, mirrors: [https://r.example.net]}]\n";
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  expect(findingCodes(document, machineFacts({ k0sVersion: "v1.35.8+k0s.1" }))).toContain("k0s-too-old");
  expect(findingCodes(document)).not.toContain("k0s-too-old");
});

test("refuses a machine without an address in node.addresses", () => {
  const node = { labels: {}, taints: [], addresses: ["10.7.0.0/24"] };
  expect(findingCodes(makeDocument({ role: "single", node }))).toEqual(["no-node-address"]);
});
