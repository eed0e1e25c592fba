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
  expect(after("remove", "n1").request).toEqual({ method: "DELETE", path: "/v1/network/address" });
  expect(after("dhcp")).toEqual(after());
});

test("adds a lease to a link of the document after the node's name is typed, and removes it", () => {
  const after = (consoleLease: string, ...inputs: Parameters<typeof playInputs>[1]) => {
    const bond = { name: "bond0", kind: "bond", addresses: [], isInDocument: true, consoleLease };
    return playInputs(startAddressDialogue("n1", true), [responseInput({ interfaces: [bond] }), ...inputs]).last;
  };
  const path = "/v1/network/lease";
  expect(after("possible", "dhcp", "y").request).toBeUndefined();
  expect(after("possible", "dhcp", "n1").request).toEqual({ method: "PUT", path, body: { interface: "bond0" } });
  const added = responseInput({ address: "192.0.2.50", warnings: [] });
  expect(after("possible", "dhcp", "n1", added).lines[0]).toEndWith("cctl trust 192.0.2.50");
  expect(after("added", "remove", "y").request).toBeUndefined();
  expect(after("added", "remove", "n1").request).toEqual({ method: "DELETE", path });
});

test.each(["192.0.2.20/255.255.255.240", "192.0.2.20 255.255.255.240", "192.0.2.20 / 28", "192.0.2.20 28"])(
  "accepts %s, and the word none",
  (text) => {
    const body = { interface: "eno2", address: "192.0.2.20/28" };
    expect(play([text, "none", "None", "none", "n1"]).request?.body).toEqual(body);
  },
);

test.each([
  [["192.0.2.20&28"], true],
  [["192.0.2.20/28", "/"], true],
  [["192.0.2.300/28"], false],
])("names the keyboard's layout only if %j looks like the keys of another one", (lines, isNamed) => {
  expect(play(lines).lines.join().includes("US layout")).toBe(isNamed);
});

test("warns before it changes a node in service", () => {
  expect(play(FIELDS, true).lines).toContainEqual(expect.stringMatching(/^warning: this node is in service/));
});

test.each([
  ["192.0.2.10", 0, "needs a prefix length, such as 192.0.2.10/24"],
  ["192.0.2.300/24", 0, "invalid address"],
  ["192.0.2.10 255.0.255.0", 0, "invalid address"],
  ["192.0.2.10 192.0.2.1", 0, "invalid address"],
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

test("names the prefix length that allows a gateway outside the subnet", () => {
  expect(play(["2001:db8:1:2::10/64", "2001:db8:1:ff::1"]).lines.join(" ")).toContain("/128");
});

test("ignores a comma after the last DNS server", () => {
  expect(play(FIELDS.with(2, `${FIELDS[2]},`))).toEqual(play(FIELDS));
});

test("a single address may have its gateway in another subnet", () => {
  expect(play(["192.0.2.10/32", "198.51.100.1", "-", "-", "n1"]).request?.body).toMatchObject({
    gateway: "198.51.100.1",
  });
});
