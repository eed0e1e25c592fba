import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { evaluateDocumentSource } from "../../config/sources/source.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import { loadAndCheckDocument } from "../../offline/offline.main.ts";
import { READABLE_ENCODINGS, UNREADABLE_ENCODINGS } from "../../test/support/encodings.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { readCheckedFile } from "./checked-file.ts";

const text = "role: single\n";
const withStdin = (bytes: Uint8Array): CommandIo => ({ readStdin: async () => bytes }) as CommandIo;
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

const COMMENTED = `${text}# café\n`;
const readEveryWay = async (bytes: Uint8Array) => [
  await read("/user-data", bytes),
  await read("-", bytes),
  await read("-", gzipSync(bytes)),
  await loadAndCheckDocument("-", withStdin(bytes)),
  evaluateDocumentSource({ origin: "user-data", isOurs: false }, bytes, []),
];

test.each(READABLE_ENCODINGS)("cctl, the offline commands and a node all read %s", async (_, encode) => {
  const sent = { value: { text: COMMENTED } };
  expect(await readEveryWay(encode(COMMENTED))).toMatchObject([
    sent,
    sent,
    sent,
    { findings: [], document: { role: "single" } },
    { kind: "found", text: expect.stringContaining(COMMENTED) },
  ]);
});

test.each(UNREADABLE_ENCODINGS)("cctl, the offline commands and a node all refuse %s", async (_, encode) => {
  for (const result of await readEveryWay(encode(COMMENTED)))
    expect(JSON.stringify(result)).toMatch(/the file is not UTF-8 text.*save the file as UTF-8/);
});

test("a binary file that is encrypted is reported as encrypted", async () => {
  const result = await read("-", Buffer.from("age-encryption.org/v1\n\xff\xfe", "latin1"));
  expect(JSON.stringify(result)).toContain("still encrypted with age");
});
