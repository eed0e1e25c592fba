/** Validates public SSH keys in the format of a .pub file: type, base64 data and an optional comment. */

const LINE = /^(\S+) +([A-Za-z0-9+/]+={0,2})(?: [^\p{Cc}]*)?$/u;
const RSA_BYTES = { least: 256, most: 2049 };

/**
 * Checks, per key type, the lengths of the fields that follow the type name (RFC 4253, 5656, 8709, and OpenSSH's
 * PROTOCOL.u2f).
 */
const SHAPES = new Map<string, (lengths: readonly number[]) => boolean>([
  ["ssh-ed25519", (lengths) => String(lengths) === "32"],
  ["ecdsa-sha2-nistp256", (lengths) => String(lengths) === "8,65"],
  ["ecdsa-sha2-nistp384", (lengths) => String(lengths) === "8,97"],
  ["ecdsa-sha2-nistp521", (lengths) => String(lengths) === "8,133"],
  ["sk-ssh-ed25519@openssh.com", (lengths) => lengths.length === 2 && lengths[0] === 32],
  ["sk-ecdsa-sha2-nistp256@openssh.com", (lengths) => lengths.length === 3 && lengths[1] === 65],
  ["ssh-rsa", ([, size = 0, ...more]) => more.length === 0 && size > RSA_BYTES.least && size <= RSA_BYTES.most],
]);

/** Splits a key blob into its length-prefixed fields. Returns none if the last field is truncated. */
function fieldsOf(blob: Buffer): readonly Buffer[] {
  const fields: Buffer[] = [];
  let at = 0;
  while (at + 4 <= blob.length) {
    const end = at + 4 + blob.readUInt32BE(at);
    fields.push(blob.subarray(at + 4, end));
    at = end;
  }
  return at === blob.length ? fields : [];
}

export const normalizeSshKeyLine = (line: string): string => line.trim().replace(/[ \t]+/g, " ");

export function isSshPublicKey(line: string): boolean {
  const [, type = "", encoded = ""] = (line.length > 4096 ? null : LINE.exec(line)) ?? [];
  const blob = Buffer.from(encoded, "base64");
  const [name, ...rest] = fieldsOf(blob);
  const isIntact = blob.toString("base64") === encoded && name?.toString() === type;
  return isIntact && SHAPES.get(type)?.(rest.map(({ length }) => length)) === true;
}
