import { expect, test } from "bun:test";
import { formatError } from "../../lib/core/app-error.ts";
import { parseDocument } from "../load.ts";
import { parseClusterFile } from "./load.ts";
import { type MachineFacts, renderMachineDocuments } from "./render.ts";

const OPERATORS = "operators: [198.51.100.0/24]";

/** Returns each machine's members, or the error. `worker` has the fields of the second machine. */
function renderMembers(firewall: string, worker: string, facts: MachineFacts = {}) {
  const text = `all: {firewall: ${firewall}}
machines:
  - {name: c1, role: controller, address: "192.0.2.11:7443"}
  - {name: w1, role: worker, ${worker}}`;
  const { cluster, findings } = parseClusterFile(text, { nowMs: 0 });
  if (cluster === undefined) return findings.map(({ path }) => path).join();
  const rendered = renderMachineDocuments(cluster, { founder: undefined, machines: new Map([["w1", facts]]) });
  if (!rendered.ok) return formatError(rendered.error);
  return rendered.value.map((one) => parseDocument(one.text, { nowMs: 0 }).document?.firewall?.members?.join(" "));
}

test("every machine gets the addresses at which the machines were found, and their static addresses", () => {
  const links = "document: {links: [{match: eno2, addresses: ['2001:DB8::21/64']}]}";
  const members = "192.0.2.11/32 192.0.2.21/32 2001:db8::21/128";
  expect(renderMembers(`{${OPERATORS}}`, `mac: "52:54:00:00:00:21", ${links}`, { host: "192.0.2.21" })).toEqual([
    members,
    members,
  ]);
});

test("the file's own members are kept, and only the addresses outside them are added", () => {
  const members = renderMembers(`{${OPERATORS}, members: [192.0.2.0/24]}`, "address: 203.0.113.21");
  expect(members[0]).toBe("192.0.2.0/24 203.0.113.21/32");
});

test.each(["address: w1.example.net", "address: 127.0.0.1:7001", 'mac: "52:54:00:00:00:21"'])(
  "a machine with only %s needs members in the file",
  (worker) => {
    expect(renderMembers(`{${OPERATORS}}`, worker)).toContain(
      "machines[1].address: the firewall needs the IP address of w1",
    );
    expect(renderMembers(`{${OPERATORS}, members: [192.0.2.0/24]}`, worker)[1]).toBe("192.0.2.0/24");
  },
);

test.each(["{enabled: false}", "null"])(
  "a machine can opt out of the firewall with %s, and is still a member",
  (off) => {
    const members = renderMembers(`{${OPERATORS}}`, `address: 192.0.2.21, document: {firewall: ${off}}`);
    expect(members).toEqual(["192.0.2.11/32 192.0.2.21/32", undefined]);
  },
);

test("a mistake is reported once, at its place in the file", () => {
  expect(renderMembers(`{${OPERATORS}, members: [lan]}`, "address: 192.0.2.21")).toBe("all.firewall.members[0]");
});

test("the subnet for Kubernetes is a member only if the machine's address in it is unknown", () => {
  const membersWith = (subnet: string) =>
    renderMembers(`{${OPERATORS}}`, `address: 192.0.2.21, document: {node: {addresses: [${subnet}]}}`)[0];
  expect(membersWith("10.2.0.0/24")).toBe("10.2.0.0/24 192.0.2.11/32 192.0.2.21/32");
  expect(membersWith("192.0.2.0/24")).toBe("192.0.2.11/32 192.0.2.21/32");
});

const machine = (name: string, place: string): string =>
  `{name: ${name}, role: ${name.startsWith("c") ? "controller" : "worker"}, ${place}}`;
const [C1, C2] = [machine("c1", "address: 192.0.2.11"), machine("c2", "address: 192.0.2.12")];
const [FIXED, LEASED] = [machine("w1", "address: 192.0.2.21"), machine("w1", 'mac: "52:54:00:00:00:21"')];
const DUAL_STACK = "{enabled: true, IPv6podCIDR: 'fd00::/108', IPv6serviceCIDR: 'fd01::/108'}";

function listFirewalled(head: string, machines: readonly string[], facts: MachineFacts = {}): readonly string[] {
  const { cluster, findings } = parseClusterFile(`${head}\nmachines: [${machines.join()}]`, { nowMs: 0 });
  if (cluster === undefined) throw new Error(JSON.stringify(findings));
  const known = new Map([
    ["c1", facts],
    ["w1", { host: "192.0.2.21", inherited: facts.inherited }],
  ]);
  const rendered = renderMachineDocuments(cluster, { founder: "c1", machines: known });
  if (!rendered.ok) throw new Error(formatError(rendered.error));
  return rendered.value.flatMap(({ machine: { name }, text }) =>
    parseDocument(text, { nowMs: 0, inherited: facts.inherited }).document?.firewall ? name : [],
  );
}

test.each([
  ["one machine", "", [machine("c1", 'mac: "52:54:00:00:00:11"')], ["c1"]],
  ["fixed addresses", "", [C1, FIXED], ["c1", "w1"]],
  ["a mesh", "mesh: {network: 10.9.0.0/24}", [C1, LEASED], ["c1", "w1"]],
  ["a virtual IP", "all: {cluster: {endpoint: api.lan}, ha: {virtualIP: 192.0.2.9/24}}", [C1, C2], ["c1", "c2"]],
  ["a leased address", "", [C1, LEASED], []],
  ["a load balancer", "all: {cluster: {endpoint: 192.0.2.9}}", [C1, C2], []],
  ["dual stack", `controllers: {k0s: {patch: {spec: {network: {dualStack: ${DUAL_STACK}}}}}}`, [C1, FIXED], []],
])("a file with %s and no block gets a firewall only if it cuts off no member", (_, head, machines, expected) => {
  expect(listFirewalled(head, machines)).toEqual(expected);
});

test("the default firewall stays on when the file gains a machine with a leased address", () => {
  const currentDocument = "role: controller\nfirewall: {members: [192.0.2.11]}";
  expect(listFirewalled("", [C1, LEASED], { currentDocument })).toEqual(["c1", "w1"]);
});

test("a running cluster gets no firewall when its file loses the machine with a leased address", () => {
  expect(listFirewalled("", [C1], { currentDocument: "role: controller" })).toEqual([]);
});

test("a cluster that has inherited no firewall gets none", () => {
  expect(listFirewalled("", [C1, FIXED], { inherited: { firewall: { enabled: false } } })).toEqual([]);
});
