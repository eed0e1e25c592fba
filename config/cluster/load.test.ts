import { describe, expect, test } from "bun:test";
import { buildClusterFileText, fakeMeshPublicKey } from "../../test/support/cluster-files.ts";
import { parseDocument } from "../load.ts";
import { isClusterFile, parseClusterFile } from "./load.ts";

const options = { nowMs: Date.UTC(2027, 0, 1) };
const machine = (name: string, role: string, host: number, more = ""): string =>
  `  - { name: ${name}, role: ${role}, address: 192.0.2.${host}${more === "" ? "" : `, ${more}`} }\n`;
const PAIR = `machines:\n${machine("c1", "controller", 11)}${machine("w1", "worker", 21)}`;
const trio = (more = ""): string =>
  `machines:\n${machine("c1", "controller", 11)}${machine("c2", "controller", 12, more)}${machine("c3", "controller", 13)}`;
const ENDPOINT = "all: { cluster: { endpoint: 192.0.2.100 } }\n";
const ha = (more = ""): string =>
  `${ENDPOINT}controllers: { ha: { enabled: true, virtualIP: 192.0.2.100/24${more} } }\n`;

const STATIC = "{ links: [{ match: eno1, dhcp4: true, addresses: [198.51.100.5/24] }] }";

const summarize = (text: string): readonly string[] =>
  parseClusterFile(text, options).findings.map(({ line, code, path }) => `${line} ${code} ${path}`);

describe("findings", () => {
  test.each<[string, string, readonly string[]]>([
    ["a valid file", PAIR, []],
    ["a node's document", "role: single\n", ["1 missing "]],
    ["no machines", "machines: []\n", ["1 missing machines"]],
    ["a document field at the top", `install: {}\n${PAIR}`, ["1 unknown-key install"]],
    ["no address or MAC", "machines:\n  - { name: a, role: single }\n", ["2 missing machines[0]"]],
    ["a duplicate name", PAIR + machine("w1", "worker", 22), ["4 conflict machines[2].name"]],
    ["a worker with the first controller's name", PAIR + machine("c1", "worker", 22), ["4 conflict machines[2].name"]],
    [
      "a duplicate address",
      `${PAIR}  - { name: b, role: worker, address: "192.0.2.21:7443" }\n`,
      ["4 conflict machines[2].address"],
    ],
    ["one host with two ports", `${PAIR}  - { name: b, role: worker, address: "192.0.2.21:7444" }\n`, []],
    [
      "one MAC in two notations",
      PAIR + machine("a", "worker", 2, "mac: 525400000011") + machine("b", "worker", 3, "mac: 52-54-00-00-00-11"),
      ["5 conflict machines[3].mac"],
    ],
    ["no controller", `machines:\n${machine("w", "worker", 1)}`, ["2 missing machines"]],
    ["single beside others", PAIR + machine("s", "single", 5), ["4 role machines[2].role"]],
    ["two controllers", ENDPOINT + PAIR + machine("c2", "controller", 12), ["3 even-controllers machines"]],
    ["no shared endpoint", trio(), ["1 missing all.cluster.endpoint"]],
    ["a role in a block", `all: { role: worker }\n${PAIR}`, ["1 conflict all.role"]],
    ["a name in a block", `workers: { node: { name: x } }\n${PAIR}`, ["1 conflict workers.node.name"]],
    [
      "two kubelet directories",
      `controllers: { cluster: { kubeletDirectory: /var/lib/k0s/kubelet } }\n${PAIR}`,
      ["1 conflict controllers.cluster.kubeletDirectory"],
    ],
    [
      "the default kubelet directory, written out",
      `workers: { cluster: { kubeletDirectory: /var/lib/kubelet } }\n${PAIR}`,
      [],
    ],
    ["two cluster names", `workers: { cluster: { name: x } }\n${PAIR}`, ["1 conflict workers.cluster.name"]],
    [
      "two CNIs",
      ENDPOINT + trio("document: { network: { cni: calico } }"),
      ["4 conflict machines[1].document.network.cni"],
    ],
    [
      "a controller's own address in the patch",
      ENDPOINT + trio("document: { k0s: { patch: { spec: { api: { address: 192.0.2.12 } } } } }"),
      [],
    ],
    ["a machine at the virtual IP", ha() + PAIR + machine("v", "worker", 100), ["6 conflict machines[2].address"]],
    ["a small mesh", `mesh: { network: 10.9.0.0/30 }\n${ENDPOINT}${trio()}`, ["1 value mesh.network"]],
    ["a mesh in the pod range", `mesh: { network: 10.244.1.0/24 }\n${PAIR}`, ["1 conflict mesh.network"]],
    ["a mesh around the machines", `mesh: { network: 192.0.2.0/24 }\n${PAIR}`, ["1 conflict mesh.network"]],
    ["a mesh around the virtual IP", `mesh: { network: 192.0.2.96/28 }\n${ha()}${PAIR}`, ["1 conflict mesh.network"]],
    [
      "automatic peers with a host name",
      `${ha(", unicastPeers: auto")}machines:\n  - { name: a, role: controller, address: a.example.net }\n`,
      ["4 value machines[0].address"],
    ],
    [
      "controller fields in all",
      `all: { cluster: { endpoint: 192.0.2.100 }, ha: { enabled: true, virtualIP: 192.0.2.100/24 }, addons: [{ name: a, chart: "oci://r.example.net/a" }] }\n${PAIR}`,
      [],
    ],
    ["a corium key in a block", `all:\n  corium: { node: {} }\n${PAIR}`, ["2 unknown-key all.corium"]],
    [
      "a corium key in a document",
      PAIR + machine("a", "worker", 2, "document: { corium: {} }"),
      ["4 unknown-key machines[2].document.corium"],
    ],
    [
      "a merge key without a map",
      `x-n: &n labels\nworkers: { node: { <<: *n } }\n${PAIR}`,
      ["2 unknown-key workers.node.<<"],
    ],
    [
      "a mistake inside an anchor",
      `x-d: &d { nod: {} }\n${PAIR}${machine("a", "worker", 2, "document: *d")}${machine("b", "worker", 3, "document: *d")}`,
      ["1 unknown-key x-d.nod"],
    ],
    ...[
      "192.0.2",
      "192.0.2.011",
      "192.0.2.300:7443",
      "192.0.2.1-5",
      "a..b",
      "0.0.0.0",
      "[::]:7443",
      "224.0.0.1",
      "255.255.255.255",
    ].map((address): [string, string, string[]] => [
      `the address ${address}`,
      `${PAIR}  - { name: b, role: worker, address: "${address}" }\n`,
      ["4 value machines[2].address"],
    ]),
    ["loopback addresses", PAIR.replace("192.0.2.11", "127.0.0.1").replace("192.0.2.21", '"::1"'), []],
    ...["00:00:00:00:00:00", "000000000000", "FF-FF-FF-FF-FF-FF", "01:00:5e:00:00:01", "3333.0000.00fb"].map(
      (mac): [string, string, string[]] => [
        `the MAC address ${mac}`,
        PAIR + machine("a", "worker", 2, `mac: ${mac}`),
        ["4 value machines[2].mac"],
      ],
    ),
    ["a static address in a shared block", `all: ${STATIC}\n${PAIR}`, ["1 conflict all.links[0].addresses[0]"]],
    ["a static address in a block of one machine", `workers: ${STATIC}\n${PAIR}`, []],
    [
      "a static address that each machine sets for a network of its own",
      PAIR + machine("a", "worker", 2, `document: ${STATIC}`) + machine("b", "worker", 3, `document: ${STATIC}`),
      ["5 shared-address machines[3].document.links[0].addresses[0]"],
    ],
    ...(
      [
        ["no controller's address", ["address: 192.0.3.11"], true],
        [
          "only a worker's address",
          ['address: "192.0.3.11:7000" }\n  - { name: w, role: worker, address: 192.0.2.21'],
          true,
        ],
        ["none of the known addresses", ["address: 192.0.3.11", "mac: 525400000001", "mac: 525400000002"], true],
        ["one controller's address", ["address: 192.0.3.11", "address: 192.0.3.12", "address: 192.0.2.13"], false],
        ["a static address", [`address: 192.0.3.11, document: ${STATIC.replace("198.51.100", "192.0.2")}`], false],
        ["a controller with only a MAC", ["mac: 525400000001"], false],
        ["a controller with a DNS name", ["address: c.example.net"], false],
        ["a controller with an IPv6 address", ['address: "2001:db8::11"'], false],
        ["a controller behind a forwarded port", ['address: "127.0.0.1:7001"'], false],
        ["a chosen interface", ["address: 192.0.3.11, document: { ha: { interface: eno2 } }"], false],
        ["a host prefix", ["address: 192.0.3.11, document: { ha: { virtualIP: 192.0.2.100/32 } }"], false],
      ] as const
    ).map(([what, controllers, isReported]): [string, string, string[]] => [
      `a virtual IP's subnet with ${what}`,
      `${ha()}mesh: { network: 10.9.0.0/24 }\nmachines:\n${controllers.map((fields, at) => `  - { name: c${at}, role: controller, ${fields} }\n`).join("")}`,
      isReported ? ["2 off-subnet controllers.ha.virtualIP"] : [],
    ]),
    ["a disabled API", `all: { api: { enabled: false } }\n${PAIR}`, ["1 value all.api.enabled"]],
    [
      "ranges that the workers do not get",
      `controllers: { network: { podCIDR: 10.200.0.0/16, serviceCIDR: 10.201.0.0/16 } }\n${PAIR}`,
      ["1 conflict controllers.network.podCIDR", "1 conflict controllers.network.serviceCIDR"],
    ],
    ["a range for all machines", `all: { network: { podCIDR: 10.200.0.0/16 } }\n${PAIR}`, []],
    [
      "workers that were built with another range",
      `all: { network: { podCIDR: 10.200.0.0/16 } }\nworkers: { network: { podCIDR: 10.244.0.0/16 } }\n${PAIR}`,
      ["2 controllers-differ workers.network.podCIDR"],
    ],
    [
      "a kernel argument that is split at its comma",
      `all: { node: { kernelArgs: [isolcpus=2,4-7] } }\n${PAIR}`,
      ["1 split-value all.node.kernelArgs[0]"],
    ],
    [
      "one mesh address in a shared block",
      `mesh: { network: 10.9.0.0/24 }\nall: { wireguard: [{ name: wg0, address: 10.9.0.5/24 }] }\n${PAIR}${machine("a", "worker", 2)}`,
      ["2 conflict all.wireguard[0].address"],
    ],
    [
      "one private key in a shared block",
      `mesh: { network: 10.9.0.0/24 }\nall: { wireguard: [{ name: wg0, privateKey: "${fakeMeshPublicKey("a")}" }] }\n${PAIR}`,
      ["2 conflict all.wireguard[0].privateKey"],
    ],
    [
      "one list of unicast peers for all controllers",
      ha(", unicastPeers: [192.0.2.11, 192.0.2.12, 192.0.2.13]") + trio(),
      ["2 conflict controllers.ha.unicastPeers[0]"],
    ],
    [
      "a wrong value in an unused block",
      `workers: { install: { disk: { type: nvm } } }\n${ENDPOINT}${trio()}`,
      ["1 value workers.install.disk.type"],
    ],
    ["an indented machines key", "all:\n  machines: []\n", ["1 missing machines", "2 unknown-key all.machines"]],
    ["a typo in an unused block", `workers: { nod: {} }\n${ENDPOINT}${trio()}`, ["1 unknown-key workers.nod"]],
    [
      "a blank override",
      `all: { node: { labels: { a: b } } }\nworkers:\n  node:\n${PAIR}`,
      ["3 no-value workers.node"],
    ],
    [
      "a mistake in an appended entry",
      `all: { disks: [{ name: a, device: { serial: A }, mountPoint: /srv/a }] }\nworkers:\n  disks:\n    - { name: b, device: 5, mountPoint: /srv/b }\n${PAIR}`,
      ["4 type workers.disks[0].device"],
    ],
  ])("%s", (_, text, expected) => expect(summarize(text)).toEqual([...expected]));

  test("a mistake in a shared block is reported once, also with a BOM and CRLF", () => {
    const text = `\ufeff${buildClusterFileText(200).replace("nvme", "nvm").replaceAll("\n", "\r\n")}`;
    expect(parseClusterFile(text, options).findings).toMatchObject([
      { path: "all.install.disk.type", line: 3, column: 28, message: 'expected nvme, ssd or hdd, got "nvm"' },
    ]);
  });

  test.each([
    [`${PAIR}  - { name: b, role: worker, address: [2001:db8::11]:7443 }\n`, 4, 39],
    [`${PAIR}  - name: b\n    address: [::1]:7443\n    role: worker\n`, 5, 14],
    [`${PAIR}  - { name: b, role: worker, address: [2001:db8::11] }\n`, 4, 39],
  ])("the hint for an IPv6 address in brackets says to quote it: %j", (text, line, column) =>
    expect(parseClusterFile(text, options).findings).toMatchObject([
      { line, column, hint: expect.stringContaining('"[2001:db8::1]:7443"') },
    ]),
  );

  test.each([
    [ha().replace("192.0.2.100/24", "192.0.2.100") + trio(), "hint", "e.g. 192.0.2.100/24"],
    [`controllers: ${STATIC.replace("198.51.100.5/24", '"2001:db8::5"')}\n${PAIR}`, "hint", "e.g. 2001:db8::5/64"],
    [`controllers: ${STATIC.replace(".5/24", ".255")}\n${PAIR}`, "hint", "the first and last address"],
    [`all: { links: [{ match: eno1, dhcp4: true, routes: [{ to: 0.0.0.0 }] }] }\n${PAIR}`, "hint", "0.0.0.0/0 "],
    [`all: { links: [{ match: eno1, dhcp4: true, routes: [{ to: 10.9.0.7 }] }] }\n${PAIR}`, "hint", "10.9.0.7/32 "],
    ["machines:\n", "message", "machines is required, but has no value"],
    [`mesh: 10.9.0.0/24\n${PAIR}`, "hint", "such as network: …"],
    [PAIR.replace("controller", "worker+controller"), "hint", "controller+worker"],
    [PAIR.replace("controller", '"Worker, Controller"'), "hint", "controller+worker"],
  ])("the finding for %j leads to the fix", (text, part, expected) =>
    expect(parseClusterFile(text, options).findings).toMatchObject([{ [part]: expect.stringContaining(expected) }]),
  );

  test("a DNS name with a trailing dot is a duplicate of the name without it", () =>
    expect(summarize(PAIR.replace("192.0.2.11", "a.example").replace("192.0.2.21", "A.example."))).toEqual([
      "3 conflict machines[1].address",
    ]));

  test("the hint about a second YAML document speaks of a cluster", () =>
    expect(parseClusterFile(`${PAIR}---\nrole: worker\n`, options).findings).toMatchObject([
      { line: 5, hint: expect.stringContaining("one cluster") },
    ]));

  test("a finding names the machines if it concerns only some", () => {
    const text = `all: { node: { labels: { a: "!" } } }\ncontrollers: { node: { labels: { a: b } } }\n${PAIR}`;
    expect(parseClusterFile(text, options).findings[0]?.message).toEndWith("(for w1)");
  });

  test("a mistake inside a manifest has the position that it has in a document", () => {
    const block =
      "  manifests:\n    - name: a\n      files:\n      - name: a.yaml\n        content: |\n            kind: A\n            b: 1\n            b: 2\n";
    const places = ({ findings }: { findings: readonly { line?: number; column?: number }[] }) =>
      findings.map(({ line, column }) => [line, column]);
    const expected = places(parseDocument(`corium:\n${block}`, options));
    expect(expected).not.toEqual([]);
    expect(places(parseClusterFile(`controllers:\n${block}${PAIR}`, options))).toEqual(expected);
  });

  test("a secret of one block is masked in a finding about another", () => {
    const text = `${ha(", authPass: s3cr_t99")}workers: { node: { labels: { a: "s3cr_t99!" } } }\n${PAIR}`;
    const { findings } = parseClusterFile(text, options);
    expect(findings).toHaveLength(1);
    expect(JSON.stringify(findings)).not.toContain("s3cr_t99");
  });
});

test("a file whose machines key is misspelt is still checked as a cluster file", () => {
  const text = ENDPOINT + PAIR.replace("machines", "machine");
  expect([text, "role: single\nmesh: {}", "all: 1\ncorium: {}"].map(isClusterFile)).toEqual([true, false, false]);
  expect(parseClusterFile(text, options).findings.map(({ hint }) => hint)).toContain('did you mean "machines"?');
});

test("a file with a top-level machines key is a cluster file", () => {
  expect([PAIR, "machines: [\n", '{"machines": []}'].map(isClusterFile)).toEqual([true, true, true]);
  expect(["role: single # machines", "machines: 1\ncorium: { role: single }"].map(isClusterFile)).toEqual([
    false,
    false,
  ]);
});

test("the text that is validated grows linearly with the machines, up to the limit", () => {
  const countBytes = (count: number): number => {
    let bytes = 0;
    const { findings } = parseClusterFile(buildClusterFileText(count), options, (text) => {
      bytes += text.length;
      return parseDocument(text, options);
    });
    expect(findings).toEqual([]);
    return bytes;
  };
  expect(countBytes(1000)).toBeLessThan(countBytes(20) * 51);
  expect(summarize(buildClusterFileText(1001))).toEqual(["8 value machines"]);
});

test.each([
  ["values", Object.fromEntries(Array.from({ length: 2000 }, (_, at) => [`k${at}`, "v"]))],
  ["indentation", { k: "v\n".repeat(20_000) }],
  ["text", { k: "v".repeat(100_000) }],
])("refuses shared blocks whose %s would exceed the limit, before it checks any document", (_, labels) => {
  const machines = Array.from({ length: 1000 }, (_unused, at) => ({
    name: `m${at}`,
    role: at === 0 ? "controller" : "worker",
    address: `m${at}.example.org`,
  }));
  const { findings } = parseClusterFile(JSON.stringify({ all: { node: { labels } }, machines }), options, () => {
    throw new Error("a document was checked");
  });
  expect(findings).toMatchObject([{ path: "machines", message: expect.stringContaining("64 MiB") }]);
});
