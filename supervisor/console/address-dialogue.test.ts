import { expect, test } from "bun:test";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import { startAddressDialogue } from "./address-dialogue.ts";

const interfaces = ["eno1", "eno2"].map((name) => ({ name, kind: "physical" }));
const play = (lines: readonly string[], isInService = false) =>
  playInputs(startAddressDialogue("n1", isInService), [responseInput({ interfaces }), "2", ...lines]).last;
const FIELDS = ["192.0.2.10/24", "192.0.2.1", "192.0.2.53, 2001:db8::53", "7"];

test("sets the address only after the node's name is typed", () => {
  expect(play([...FIELDS, "y"]).request).toBeUndefined();
  expect(play([...FIELDS, "n1"]).request?.body).toEqual({
    interface: "eno2",
    address: "192.0.2.10/24",
    gateway: "192.0.2.1",
    dnsServers: ["192.0.2.53", "2001:db8::53"],
    vlan: 7,
  });
  expect(play(["192.0.2.10/24", "", "-", "-", "-", "n1"]).request?.body).toEqual({
    interface: "eno2",
    address: "192.0.2.10/24",
  });
  expect(play(["DHCP", "n1"]).request).toEqual({ method: "DELETE", path: "/v1/network/address" });
});

test("refuses an interface of the document before it asks for an address, but can remove an earlier one", () => {
  const response = responseInput({ interfaces: [{ ...interfaces[0], isInDocument: true }] });
  const after = (...lines: string[]) => playInputs(startAddressDialogue("n1", true), [response, ...lines]).last;
  expect(after().lines[0]).toStartWith("the node's document configures eno1");
  expect(after("192.0.2.10/24")).toEqual(after());
  expect(after("dhcp", "n1").request?.method).toBe("DELETE");
});

test("warns before it changes a node in service", () => {
  expect(play(FIELDS, true).lines).toContainEqual(expect.stringMatching(/^warning: this node is in service/));
});

test.each([
  ["192.0.2.10", 0, "needs a prefix length, such as 192.0.2.10/24"],
  ["192.0.2.300/24", 0, "invalid address"],
  ["192.0.2.255/24", 0, "is reserved"],
  ["127.0.0.2/8", 0, "is reserved"],
  ["198.51.100.1", 1, "not a host in the subnet"],
  ["192.0.2.10", 1, "own address"],
  ["2001:db8::1", 1, "IPv4 address"],
  ["dns.example.net", 2, "invalid DNS server"],
  ["192.0.2.10/0", 0, "invalid address"],
  ["fe80::10/64", 0, "is reserved"],
  ["192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4", 2, "at most 3"],
  ["4095", 3, "1 to 4094"],
])("explains why %s is wrong, and asks for that field again", (text, at, problem) => {
  expect(play([...FIELDS.slice(0, at), text]).lines[0]).toContain(problem);
  expect(play(FIELDS.toSpliced(at, 0, text))).toEqual(play(FIELDS));
});

test("ignores a comma after the last DNS server", () => {
  expect(play(FIELDS.with(2, `${FIELDS[2]},`))).toEqual(play(FIELDS));
});

test("a single address may have its gateway in another subnet", () => {
  expect(play(["192.0.2.10/32", "198.51.100.1", "-", "-", "n1"]).request?.body).toMatchObject({
    gateway: "198.51.100.1",
  });
});
