/**
 * Keeps this boot's claim code and rate-limits guesses. Both are stored in `/run/corium/enrolment.json` (tmpfs, mode
 * 0600), so that a daemon restart neither replaces the code on the screen nor resets the count of wrong guesses.
 */
import { createHash, timingSafeEqual } from "node:crypto";

import { z } from "zod";

import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { parseJson } from "../../lib/core/json.ts";

/** The rate limit starts after this many wrong codes. */
export const CLAIM_ATTEMPTS_BEFORE_THROTTLING = 5;
/**
 * After that, all clients together get one attempt per interval. There is no lockout, so that junk requests cannot
 * force a site visit.
 */
export const THROTTLED_CLAIM_INTERVAL_MS = 10_000;

const CODE_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const CODE_LENGTH = 8;

export type ClaimAttemptResult =
  { readonly kind: "right" | "wrong" } | { readonly kind: "throttled"; readonly waitMs: number };

export interface ClaimCodeVerifier {
  /** Checks a code. The attempt is counted and saved before the result is returned. */
  attempt(code: string): Promise<ClaimAttemptResult>;
  /** In insecure mode no code is required, and the consoles show a prominent warning. */
  setInsecure(isInsecure: boolean): Promise<Result<void, AppError>>;
  isInsecure(): boolean;
  /** Shows a deferred code on the consoles. */
  publish(): Promise<Result<void, AppError>>;
  /** Removes the code from the consoles once the node is claimed. */
  close(): Promise<Result<void, AppError>>;
}

/** The consoles read `code`, which is absent when no code is required, and `fingerprint`. */
const schema = z.object({
  code: z.string().optional(),
  hiddenCode: z.string().optional(),
  fingerprint: z.string(),
  wrongTries: z.int(),
  lastTryMs: z.number().optional(),
});
type EnrollmentFile = z.infer<typeof schema>;

/** With `isDeferred`, a new code does not appear on the consoles until `publish` is called. */
export async function loadOrCreateClaimCode(
  host: Host,
  path: string,
  fingerprint: string,
  { isDeferred = false } = {},
): Promise<Result<ClaimCodeVerifier, AppError>> {
  const old = await host.files.readText(path, { maxBytes: 4096 });
  const previous = old.ok ? parseEnrollmentFile(old.value) : undefined;
  const code = previous?.code ?? previous?.hiddenCode ?? generateCode(host.random.bytes(CODE_LENGTH));
  let isInsecure = false;
  let wrongTries = previous?.wrongTries ?? 0;
  let lastTryMs = previous?.lastTryMs;
  let writing: Promise<Result<void, AppError>> = Promise.resolve(ok(undefined));
  let isClosed = false;

  const save = (): Promise<Result<void, AppError>> => {
    const stored: EnrollmentFile = {
      ...(isInsecure ? { hiddenCode: code } : { code }),
      fingerprint,
      wrongTries,
      ...(lastTryMs === undefined ? {} : { lastTryMs }),
    };
    // Writes are serialized, so that an older state never overwrites a newer one.
    writing = writing.then(() =>
      isClosed ? ok(undefined) : host.files.write(path, `${JSON.stringify(stored)}\n`, { mode: 0o600 }),
    );
    return writing;
  };
  const first = isDeferred ? ok(undefined) : await save();
  if (!first.ok) return first;

  return ok({
    async attempt(submitted) {
      const nowMs = host.clock.monotonicMs();
      const waitMs = lastTryMs === undefined ? 0 : lastTryMs + THROTTLED_CLAIM_INTERVAL_MS - nowMs;
      if (wrongTries >= CLAIM_ATTEMPTS_BEFORE_THROTTLING && waitMs > 0) return { kind: "throttled", waitMs };
      // The attempt is recorded before the comparison, with no await in between, so that concurrent attempts all count.
      lastTryMs = nowMs;
      const isRight = isSameCode(submitted, code);
      if (!isRight) wrongTries += 1;
      await save();
      return { kind: isRight ? "right" : "wrong" };
    },
    async setInsecure(next) {
      if (next === isInsecure) return ok(undefined);
      isInsecure = next;
      return save();
    },
    isInsecure: () => isInsecure,
    publish: save,
    async close() {
      isClosed = true;
      await writing;
      return host.files.remove(path);
    },
  });
}

function parseEnrollmentFile(text: string): EnrollmentFile | undefined {
  return schema.safeParse(parseJson(text)).data;
}

/** Returns `XXXX-XXXX`: 40 bits, without letters that look like digits. */
function generateCode(bytes: Uint8Array): string {
  const symbols = Array.from(bytes, (byte) => CODE_ALPHABET[byte & 31]).join("");
  return `${symbols.slice(0, 4)}-${symbols.slice(4)}`;
}

/** Ignores case, spaces and hyphens, and reads I and L as 1 and O as 0, as in Crockford's Base32. */
const normalizeCode = (code: string): string =>
  code.toUpperCase().replace(/[\s-]/g, "").replace(/[IL]/g, "1").replaceAll("O", "0");

/** Compares hashes, which have equal lengths, so that the timing does not reveal where the codes differ. */
function isSameCode(submitted: string, expected: string): boolean {
  const digest = (code: string): Buffer => createHash("sha256").update(normalizeCode(code)).digest();
  return timingSafeEqual(digest(submitted), digest(expected));
}
