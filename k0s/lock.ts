import { z } from "zod";
import lockFile from "./k0s.lock.json" with { type: "json" };

export const k0sLockSchema = z.strictObject({
  default: z.string(),
  versions: z.record(z.string(), z.record(z.string(), z.string().regex(/^[0-9a-f]{64}$/))),
});

export type K0sLock = z.infer<typeof k0sLockSchema>;

/**
 * The k0s versions of this release, with the SHA-256 of each architecture's binary. The data is embedded in the
 * compiled program.
 */
export const k0sVersionLock: K0sLock = k0sLockSchema.parse(lockFile);

/**
 * The versions that `kubernetes.version` may name without a warning. The list is the same on a workstation and on a
 * node.
 */
export const listedK0sVersions: readonly string[] = Object.keys(k0sVersionLock.versions);
