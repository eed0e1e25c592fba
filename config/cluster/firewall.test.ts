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

test("a machine can opt out of the firewall, and is still a member", () => {
  const members = renderMembers(`{${OPERATORS}}`, "address: 192.0.2.21, document: {firewall: null}");
  expect(members).toEqual(["192.0.2.11/32 192.0.2.21/32", undefined]);
});

test("a mistake is reported once, at its place in the file", () => {
  expect(renderMembers(`{${OPERATORS}, members: [lan]}`, "address: 192.0.2.21")).toBe("all.firewall.members[0]");
});

test("the subnet for Kubernetes is a member only if the machine's address in it is unknown", () => {
  const membersWith = (subnet: string) =>
    renderMembers(`{${OPERATORS}}`, `address: 192.0.2.21, document: {node: {addresses: [${subnet}]}}`)[0];
  expect(membersWith("10.2.0.0/24")).toBe("10.2.0.0/24 192.0.2.11/32 192.0.2.21/32");
  expect(membersWith("192.0.2.0/24")).toBe("192.0.2.11/32 192.0.2.21/32");
});
