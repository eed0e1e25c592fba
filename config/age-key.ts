/** Validates the age public keys (recipients) that a document lists for backup encryption. */

/** The age public key used in the examples. Nobody has its private key, so Corium never encrypts to it. */
export const EXAMPLE_AGE_RECIPIENT = "age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a";
export const MAX_AGE_RECIPIENTS = 32;

const BECH32_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
export const AGE_RECIPIENT_PATTERN = `^age1[${BECH32_ALPHABET}]{58}$`;

/**
 * PREFIX is `age` as Bech32 (BIP 173) expands it for the checksum. GENERATOR holds the checksum's generator constants.
 */
const PREFIX = [3, 3, 3, 0, 1, 7, 5];
const GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3];

/**
 * Validates an age public key including its checksum, so that a typo is caught before it produces backups that nobody
 * can decrypt.
 */
export function isAgeRecipient(text: string): boolean {
  if (!new RegExp(AGE_RECIPIENT_PATTERN).test(text)) return false;
  let sum = 1;
  for (const value of [...PREFIX, ...Array.from(text.slice(4), (symbol) => BECH32_ALPHABET.indexOf(symbol))]) {
    const top = sum >> 25;
    sum = GENERATOR.reduce((all, part, bit) => all ^ (((top >> bit) & 1) * part), ((sum & 0x1ffffff) << 5) ^ value);
  }
  return sum === 1;
}

/** Returns the recipients without duplicates and without the example key, which cannot decrypt anything. */
export const usableAgeRecipients = (recipients: readonly string[] = []): readonly string[] =>
  [...new Set(recipients)].filter((recipient) => recipient !== EXAMPLE_AGE_RECIPIENT);
