/**
 * Implements just enough of the Mach-O format (Apple's <mach-o/loader.h>) to remove a code signature. This module has
 * no side effects.
 */

const MAGIC_64 = 0xfeed_facf;
const HEADER_BYTES = 32;
const [COUNT_AT, COMMANDS_BYTES_AT] = [16, 20];
const LC_SEGMENT_64 = 0x19;
const LC_CODE_SIGNATURE = 0x1d;

/**
 * Returns a copy of the file without its signature, like `codesign --remove-signature`. Returns undefined if the file
 * is not Mach-O or the signature is not at its end.
 */
export function stripMachOSignature(file: Uint8Array): Buffer | undefined {
  const bytes = Buffer.from(file);
  if (bytes.length < HEADER_BYTES || bytes.readUInt32LE(0) !== MAGIC_64) return undefined;
  const end = HEADER_BYTES + bytes.readUInt32LE(COMMANDS_BYTES_AT);
  let linkEdit: number | undefined;
  let signature: number | undefined;
  for (let at = HEADER_BYTES; at < end; at += Math.max(8, bytes.readUInt32LE(at + 4))) {
    const kind = bytes.readUInt32LE(at);
    if (kind === LC_SEGMENT_64 && bytes.toString("latin1", at + 8, at + 19) === "__LINKEDIT\0") linkEdit = at;
    if (kind === LC_CODE_SIGNATURE) signature = at;
  }
  if (signature === undefined) return bytes;
  const [length = 0, dataAt = 0, dataBytes = 0] = [4, 8, 12].map((field) => bytes.readUInt32LE(signature + field));
  if (linkEdit === undefined || dataAt + dataBytes !== bytes.length) return undefined;
  // Update the segment's `filesize` field, which follows `fileoff`.
  bytes.writeBigUInt64LE(BigInt(dataAt) - bytes.readBigUInt64LE(linkEdit + 40), linkEdit + 48);
  bytes.copyWithin(signature, signature + length, end).fill(0, end - length, end);
  bytes.writeUInt32LE(bytes.readUInt32LE(COUNT_AT) - 1, COUNT_AT);
  bytes.writeUInt32LE(end - length - HEADER_BYTES, COMMANDS_BYTES_AT);
  return bytes.subarray(0, dataAt);
}
