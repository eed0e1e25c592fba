/**
 * Generates and parses recovery keys. They have the format of systemd-cryptenroll: 256 bits in eight groups of eight
 * letters, from an alphabet that is in the same place on most keyboard layouts.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { RandomSource } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

const ALPHABET = "cbdefghijklnrtuv";
const KEY_LETTERS = 64;
const GROUP_LETTERS = 8;

const toRecoveryKey = (letters: string): Secret => new Secret("recovery key", letters.replaceAll(/.{8}(?!$)/g, "$&-"));

export const generateRecoveryKey = (random: Pick<RandomSource, "bytes">): Secret =>
  toRecoveryKey([...random.bytes(KEY_LETTERS)].map((byte) => ALPHABET[byte % ALPHABET.length]).join(""));

/** Identifies a key. The digest is not secret, because 256 random bits cannot be guessed. */
export const digestRecoveryKey = (key: Secret): string => sha256Of(key.reveal());

/** Accepts a key in any letter case, with or without dashes and white space. The error never quotes the text. */
export function parseRecoveryKey(text: string): Result<Secret, AppError> {
  const letters = text.toLowerCase().replaceAll(/[\s\p{Dash}]/gu, "");
  const hint = `a recovery key has eight groups of eight letters, and uses only the letters ${[...ALPHABET].toSorted().join("")}`;
  if (letters.length !== KEY_LETTERS)
    return fail("invalid-key", `the recovery key has ${letters.length} characters instead of ${KEY_LETTERS}`, { hint });
  const at = letters.search(new RegExp(`[^${ALPHABET}]`));
  if (at < 0) return ok(toRecoveryKey(letters));
  const position = `character ${(at % GROUP_LETTERS) + 1} of group ${Math.floor(at / GROUP_LETTERS) + 1}`;
  return fail("invalid-key", `${position} of the recovery key is invalid`, { hint });
}
