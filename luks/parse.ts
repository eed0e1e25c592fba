import { z } from "zod";
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { LuksHeader, LuksKeySlot, LuksKeySlotKind } from "./model.ts";
import { parseJson } from "../lib/core/json.ts";

const luksDumpSchema = z.looseObject({
  keyslots: z.record(z.string(), z.unknown()),
  tokens: z
    .record(
      z.string(),
      z.looseObject({
        type: z.string(),
        keyslots: z.array(z.string()).default([]),
        "tpm2-pcrs": z.array(z.number()).optional(),
      }),
    )
    .default({}),
});

const SLOT_KIND_BY_TOKEN_TYPE: Readonly<Record<string, LuksKeySlotKind>> = {
  "systemd-tpm2": "tpm2",
  "systemd-recovery": "recovery",
};

/**
 * Parses the output of `cryptsetup luksDump --dump-json-metadata`. A key slot's kind comes from the token that refers
 * to it.
 */
export function parseLuksHeader(stdout: string): Result<LuksHeader, AppError> {
  const json = parseJson(stdout);
  if (json === undefined) return fail("not-json", "cryptsetup luksDump did not print valid JSON");
  const parsed = luksDumpSchema.safeParse(json);
  if (!parsed.success) {
    const fieldPath = parsed.error.issues[0]?.path.join(".") ?? "";
    return fail("not-understood", `unexpected output from cryptsetup luksDump in field: ${fieldPath}`);
  }
  const tokens = Object.values(parsed.data.tokens);
  const slots = Object.keys(parsed.data.keyslots).map((key): LuksKeySlot => {
    const token = tokens.find(({ keyslots }) => keyslots.includes(key));
    return {
      number: Number(key),
      kind: token === undefined ? "password" : (SLOT_KIND_BY_TOKEN_TYPE[token.type] ?? "other"),
    };
  });
  return ok({
    slots: slots.toSorted((a, b) => a.number - b.number),
    tpm2Pcrs: tokens.flatMap((token) => (token.type === "systemd-tpm2" ? [token["tpm2-pcrs"] ?? []] : [])),
  });
}

export const hasLuksKeySlot = (header: LuksHeader, kind: LuksKeySlotKind): boolean =>
  header.slots.some((slot) => slot.kind === kind);

const KEY_SLOT_COUNT = 32;

export const findFreeKeySlot = (usedSlots: readonly number[]): number | undefined =>
  Array.from({ length: KEY_SLOT_COUNT }, (_, at) => at).find((at) => !usedSlots.includes(at));

/** Returns true if the volume has a TPM key slot and is bound to PCR 7 only. */
export const isBoundToTpm = (header: LuksHeader): boolean =>
  hasLuksKeySlot(header, "tpm2") && header.tpm2Pcrs.every((pcrs) => pcrs.length === 1 && pcrs[0] === 7);

/** Parses the output of `dmsetup info -c -o name,uuid` into a map from name to UUID. */
export const parseDeviceMappings = (stdout: string): ReadonlyMap<string, string> =>
  new Map(
    stdout.split("\n").flatMap((line) => {
      const [name, uuid] = line.trim().split(" ");
      return name === undefined || name === "" || uuid === undefined ? [] : [[name, uuid] as const];
    }),
  );
