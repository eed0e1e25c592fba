import { expect, test } from "bun:test";
import { READABLE_ENCODINGS, UNREADABLE_ENCODINGS } from "../../test/support/encodings.ts";
import { decodeUserText } from "./text.ts";

const TEXT = "role: single\r\n# café\n";

test.each(READABLE_ENCODINGS)("decodes %s", (_, encode) => {
  for (const text of ["", TEXT, "🔑"]) expect(decodeUserText(encode(text))).toEqual({ ok: true, value: text });
});

test.each(UNREADABLE_ENCODINGS)("refuses %s", (_, encode) => {
  expect(decodeUserText(encode(TEXT))).toMatchObject({ error: { code: "not-utf8", hint: "save the file as UTF-8" } });
});

test("refuses UTF-16 that ends in the middle of a character", () => {
  expect(decodeUserText(Buffer.from(`\ufeff${TEXT}`, "utf16le").subarray(0, -1)).ok).toBe(false);
});

test("gives the position of the first invalid byte", () => {
  expect(decodeUserText(Buffer.from(TEXT, "latin1"))).toMatchObject({ error: { line: 2, column: 6 } });
});

test("accepts a replacement character in valid UTF-8, which a stored document may have", () => {
  expect(decodeUserText(Buffer.from("# caf\ufffd"))).toEqual({ ok: true, value: "# caf\ufffd" });
});
