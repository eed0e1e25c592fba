/** Validates the age keys for backups: the public keys (recipients) in a document, and private keys (identities). */

/** The age public key used in the examples. Nobody has its private key, so Corium never encrypts to it. */
export const EXAMPLE_AGE_RECIPIENT = "age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a";
/** The keys that the manual shows or has shown. The second is from the manual of age. */
export const EXAMPLE_AGE_RECIPIENTS: readonly string[] = [
  EXAMPLE_AGE_RECIPIENT,
  "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p",
];
export const MAX_AGE_RECIPIENTS = 32;

const BECH32_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
export const AGE_RECIPIENT_PATTERN = `^age1[${BECH32_ALPHABET}]{58}$`;

/** The generator constants of the Bech32 checksum (BIP 173). */
const GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3];

/** Verifies the Bech32 checksum of a key. `prefix` and `data` are in lower case, without the `1` between them. */
function hasValidChecksum(prefix: string, data: string): boolean {
  const codes = Array.from(prefix, (character) => character.charCodeAt(0));
  const symbols = Array.from(data, (symbol) => BECH32_ALPHABET.indexOf(symbol));
  let sum = 1;
  for (const value of [...codes.map((code) => code >> 5), 0, ...codes.map((code) => code & 31), ...symbols]) {
    const top = sum >> 25;
    sum = GENERATOR.reduce((all, part, bit) => all ^ (((top >> bit) & 1) * part), ((sum & 0x1ffffff) << 5) ^ value);
  }
  return sum === 1 && !symbols.includes(-1);
}

/**
 * Validates an age public key including its checksum, so that a typo is caught before it produces backups that nobody
 * can decrypt.
 */
export const isAgeRecipient = (text: string): boolean =>
  new RegExp(AGE_RECIPIENT_PATTERN).test(text) && hasValidChecksum("age", text.slice(4));

export const AGE_IDENTITY_PREFIX = "AGE-SECRET-KEY-1";
const AGE_IDENTITY_LENGTH = 74;

/**
 * Explains why an age private key is invalid, without quoting any of it. The checksum is strong enough to locate a single
 * wrong character, which helps someone who types the key from paper.
 */
export function findAgeIdentityProblem(identity: string): string | undefined {
  if (identity.length !== AGE_IDENTITY_LENGTH)
    return `it has ${identity.length} characters instead of ${AGE_IDENTITY_LENGTH}`;
  const data = identity.slice(AGE_IDENTITY_PREFIX.length).toLowerCase();
  const isValid = (candidate: string): boolean => hasValidChecksum("age-secret-key-", candidate);
  if (isValid(data)) return undefined;
  const wrongAt = Array.from(data).findIndex((_, at) =>
    Array.from(BECH32_ALPHABET).some((symbol) => isValid(data.slice(0, at) + symbol + data.slice(at + 1))),
  );
  return wrongAt < 0
    ? "its checksum does not match; several characters are mistyped or swapped"
    : `its checksum does not match; character ${AGE_IDENTITY_PREFIX.length + wrongAt + 1} is probably mistyped`;
}

/** Returns the recipients without duplicates and without the example keys, whose private keys no operator has. */
export const usableAgeRecipients = (recipients: readonly string[] = []): readonly string[] =>
  [...new Set(recipients)].filter((recipient) => !EXAMPLE_AGE_RECIPIENTS.includes(recipient));
