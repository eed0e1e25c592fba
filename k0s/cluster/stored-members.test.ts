import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { readSampleEtcdDatabase } from "../../test/support/surviving-disk.ts";
import { readStoredEtcdMembers } from "./stored-members.ts";

function read(content: Uint8Array | string) {
  const host = fakeHost();
  host.put("/db", content);
  return readStoredEtcdMembers(host.files, "/db");
}

test("lists the members, but not a removed one whose page is still in the file", async () => {
  const database = readSampleEtcdDatabase("one-member");
  expect(database.includes("192.168.1.19")).toBe(true);
  expect(await read(database)).toEqual([{ name: "n1", address: "192.168.1.10" }]);
  expect(await read(readSampleEtcdDatabase("two-members"))).toEqual([
    { name: "", address: "192.168.1.12" },
    { name: "n1", address: "192.168.1.10" },
  ]);
});

test("returns undefined for a truncated or foreign file", async () => {
  for (const content of ["", "x".repeat(200), readSampleEtcdDatabase("one-member").subarray(0, 8200)])
    expect(await read(content)).toBeUndefined();
});
