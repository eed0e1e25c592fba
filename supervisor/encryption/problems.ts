/** Describes what an operator has to do about an encrypted system. */
import type { SystemEncryptionStatus } from "../../api/encryption.ts";

const RECOVERY_KEY_PROBLEMS = {
  present: [],
  missing: [
    "the system partitions have no recovery key, so the node accepts no document; create one with `cctl luks recovery-system NODE`",
  ],
  exposed: [
    "a recovery key that may have been exposed still unlocks the system partitions; replace it with `cctl luks recovery-system NODE`",
  ],
} as const;

const NOT_BOUND_PROBLEM =
  "the TPM does not unlock the system partitions, so the next boot needs the recovery key; reboot, then run `cctl luks unlock-system NODE` and agree to bind the node to the TPM";

export const describeEncryptionProblems = ({
  recoveryKey,
  isBoundToTpm,
}: SystemEncryptionStatus): readonly string[] => [
  ...RECOVERY_KEY_PROBLEMS[recoveryKey],
  ...(isBoundToTpm ? [] : [NOT_BOUND_PROBLEM]),
];
