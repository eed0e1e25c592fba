/** The encodings in which editors and shells save a file. */
type Encoding = [name: string, encode: (text: string) => Buffer];

export const READABLE_ENCODINGS: Encoding[] = [
  ["UTF-8", (text) => Buffer.from(text)],
  ["UTF-8 with a byte order mark", (text) => Buffer.from(`\ufeff${text}`)],
  ["UTF-16LE with a byte order mark", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ["UTF-16BE with a byte order mark", (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
];

export const UNREADABLE_ENCODINGS: Encoding[] = [
  ["Latin-1", (text) => Buffer.from(text, "latin1")],
  ["UTF-16 without a byte order mark", (text) => Buffer.from(text, "utf16le")],
  ["UTF-32", (text) => Buffer.from(Uint32Array.from(`\ufeff${text}`, (each) => each.codePointAt(0) ?? 0).buffer)],
];
