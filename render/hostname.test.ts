import { expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { chooseHostname, renderEtcHosts } from "./hostname.ts";

const machineId = "0123456789abcdef0123456789abcdef";

test("prefers the document's hostname, then a non-generic current one", () => {
  const unnamed = makeDocument();
  expect(chooseHostname(makeDocument({ node: { name: "n1" } }), "debian", machineId)).toBe("n1");
  expect(chooseHostname(unnamed, "rack4-07\n", machineId)).toBe("rack4-07");
});

test("replaces a generic hostname with one derived from the machine id", () => {
  for (const generic of ["localhost", "localhost.localdomain", "Debian", "corium", "", "(none)"]) {
    expect(chooseHostname(makeDocument(), generic, machineId)).toBe("corium-01234567");
  }
});

test("puts the hostname and its short form in /etc/hosts", () => {
  expect(renderEtcHosts("n1.example.org")).toContain("127.0.1.1 n1.example.org n1\n");
  expect(renderEtcHosts("n1")).toContain("127.0.1.1 n1\n");
});
