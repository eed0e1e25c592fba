import { expect, test } from "bun:test";
import { decodeUserText } from "./text.ts";

const TEXT = "role: single # Zürich 東京\r\n";

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(`\ufeff${TEXT}`)],
  ["UTF-16LE", Buffer.from(TEXT, "utf16le")],
  ["UTF-16LE with a byte order mark", Buffer.from(`\ufeff${TEXT}`, "utf16le")],
  ["UTF-16BE", Buffer.from(TEXT, "utf16le").swap16()],
  ["UTF-16BE with a byte order mark", Buffer.from(`\ufeff${TEXT}`, "utf16le").swap16()],
])("decodes %s", (_, bytes) => expect(decodeUserText(bytes)).toBe(TEXT));

test.each(["", "a", "a\0", "a\0bc"])("does not take %j for UTF-16", (text) =>
  expect(decodeUserText(Buffer.from(text))).toBe(text),
);
