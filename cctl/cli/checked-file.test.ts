import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import type { CommandIo } from "../../lib/core/command.ts";
import { loadAndCheckDocument } from "../../offline/offline.main.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { readCheckedFile } from "./checked-file.ts";

const text = "role: single\n";
const withStdin = (bytes: Uint8Array): CommandIo => ({ readStdinBytes: async () => bytes }) as CommandIo;
const read = (path: string, bytes: Uint8Array) =>
  readCheckedFile({ ...fakeHost({ files: { "/user-data": bytes } }), io: withStdin(bytes) }, path, {
    checksExpiry: true,
    consequence: "nothing was sent",
    check: (value) => ({ findings: [], value }),
  });

test.each(["/user-data", "-"])("commands check and send the document inside the gzip data of %s", async (path) => {
  expect(await read(path, gzipSync(text))).toEqual({ ok: true, value: { text, value: text } });
  expect(JSON.stringify(await read(path, gzipSync(text).subarray(0, 20)))).toMatch(/nothing was sent.*truncated/);
});

test("the offline commands read the same input", async () => {
  expect((await loadAndCheckDocument("-", withStdin(gzipSync(text)))).document?.role).toBe("single");
});

test("refuses a value in Latin-1, which would reach the node garbled", async () => {
  const result = await read("/user-data", Buffer.from("role: single\nname: a#café\n", "latin1"));
  expect(JSON.stringify(result)).toMatch(/user-data:2.* not UTF-8 text/);
});

test.each([
  ["comments in Latin-1", Buffer.from("# café\nrole: single # café\n", "latin1")],
  ["a replacement character in UTF-8", Buffer.from("name: caf\ufffd\n")],
  ["a replacement character in UTF-16", Buffer.from("\ufeffname: caf\ufffd\n", "utf16le")],
])("accepts %s", async (_, bytes) => expect((await read("/user-data", bytes)).ok).toBe(true));
