/** Decodes the text files that users bring. Windows PowerShell writes UTF-16, and Notepad may add a byte order mark. */

/** Detects UTF-16 by its byte order mark, or by the NUL byte beside each of the first ASCII characters. */
export function detectTextEncoding(bytes: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return "utf-16le";
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return "utf-16be";
  const start = bytes.subarray(0, 16);
  const hasNulsOnlyAt = (parity: number): boolean => start.every((byte, at) => (byte === 0) === (at % 2 === parity));
  if (start.length < 4 || bytes.length % 2 !== 0) return "utf-8";
  return hasNulsOnlyAt(1) ? "utf-16le" : hasNulsOnlyAt(0) ? "utf-16be" : "utf-8";
}

export function isValidUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

/** Decodes UTF-8 or UTF-16 and drops the byte order mark. Invalid bytes become U+FFFD. */
export const decodeUserText = (bytes: Uint8Array): string =>
  // The cast is needed because Bun's types list only some of the encodings that it supports.
  new TextDecoder(detectTextEncoding(bytes) as "utf-8").decode(bytes);
