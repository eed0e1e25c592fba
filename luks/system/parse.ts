/** Parses Corium's tokens in the LUKS header of a system volume. Anyone who has the disk may have changed them. */
import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { hasLuksKeySlot, parseLuksHeader } from "../parse.ts";
import type { SystemVolumeHeader, UnlockRecord } from "./model.ts";

/** Each token has a fixed ID, so that one atomic header update replaces it. systemd-cryptenroll counts up from 0. */
export const SYSTEM_TOKENS = {
  pair: { id: 28, type: "corium-pair" },
  recoveryKey: { id: 29, type: "systemd-recovery" },
  unlockRecord: { id: 30, type: "corium-unlock" },
  resetMarker: { id: 31, type: "corium-reset" },
} as const;

export type SystemTokenName = keyof typeof SYSTEM_TOKENS;

export const NETWORK_FILE_NAME_PATTERN = /^\w[\w.@:-]*\.(?:network|netdev|link)$/;

const recoveryTokenSchema = z.object({
  keyslots: z.tuple([z.string()]),
  isExposed: z.boolean().default(false),
  digest: z.string().optional(),
  encryptedKey: z.string().optional(),
});

const pairTokenSchema = z.object({ digest: z.string() });

const unlockRecordSchema = z.object({
  hostname: z.string().regex(/^[\w.-]{1,253}$/),
  machineId: z.string().regex(/^[0-9a-f]{32}$/),
  networkFiles: z.record(z.string().regex(NETWORK_FILE_NAME_PATTERN), z.string()),
  api: z
    .object({
      operatorCA: z.string(),
      certificate: z.string(),
      privateKey: z.string(),
      nodeCertificate: z.string(),
      signature: z.string(),
    })
    .optional(),
});

/** Parses the output of `cryptsetup luksDump --dump-json-metadata`. An invalid token counts as absent. */
export function parseSystemVolumeHeader(stdout: string): Result<SystemVolumeHeader, AppError> {
  const header = parseLuksHeader(stdout);
  if (!header.ok) return header;
  const { tokens = {} } = parseJson(stdout) as {
    readonly tokens?: Readonly<Record<number, { readonly type: string }>>;
  };
  const findToken = (name: SystemTokenName): unknown => {
    const { id, type } = SYSTEM_TOKENS[name];
    return tokens[id]?.type === type ? tokens[id] : undefined;
  };
  const recovery = recoveryTokenSchema.safeParse(findToken("recoveryKey")).data;
  const unlockRecord = unlockRecordSchema.safeParse(findToken("unlockRecord")).data as UnlockRecord | undefined;
  const pairDigest = pairTokenSchema.safeParse(findToken("pair")).data?.digest;
  return ok({
    usedSlots: header.value.slots.map(({ number }) => number),
    hasTpmSlot: hasLuksKeySlot(header.value, "tpm2"),
    ...(recovery !== undefined && {
      recoveryKey: {
        slot: Number(recovery.keyslots[0]),
        isExposed: recovery.isExposed,
        ...(recovery.digest !== undefined && { digest: recovery.digest }),
        ...(recovery.encryptedKey !== undefined && { encryptedKey: recovery.encryptedKey }),
      },
    }),
    ...(unlockRecord !== undefined && { unlockRecord }),
    ...(pairDigest !== undefined && { pairDigest }),
    hasResetMarker: findToken("resetMarker") !== undefined,
  });
}

/**
 * Returns the key in the output of `dmsetup table --showkeys`. A header could name a cipher that encrypts nothing, or
 * add a second, unencrypted segment, so only a single segment with the cipher that Corium uses is accepted.
 */
export const parseMappingKey = (table: string): string | undefined =>
  /^0 \d+ crypt aes-xts-plain64 ([0-9a-f]{128}) 0 \d+:\d+ \d+(?: [^\n]*)?\n?$/.exec(table)?.[1];
