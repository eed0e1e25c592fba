/** Describes what an operator has to do about an encrypted system. */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { SystemEncryptionStatus } from "../../api/encryption.ts";

const code = "encryption-incomplete";

const RECOVERY_KEY_PROBLEMS: Readonly<Record<SystemEncryptionStatus["recoveryKey"], readonly HealthProblem[]>> = {
  present: [],
  missing: [
    {
      code,
      cause: "the system partitions have no recovery key, so the node accepts no document",
      fix: "create one with `cctl luks recovery-system NODE`",
    },
  ],
  exposed: [
    {
      code,
      cause: "a recovery key that may have been exposed still unlocks the system partitions",
      fix: "replace it with `cctl luks recovery-system NODE`",
    },
  ],
};

const NOT_BOUND_PROBLEM: HealthProblem = {
  code,
  cause: "the TPM does not unlock the system partitions, so the next boot needs the recovery key",
  fix: "reboot, then run `cctl luks unlock-system NODE` and agree to bind the node to the TPM",
};

export const findEncryptionProblems = ({
  recoveryKey,
  isBoundToTpm,
}: SystemEncryptionStatus): readonly HealthProblem[] => [
  ...RECOVERY_KEY_PROBLEMS[recoveryKey],
  ...(isBoundToTpm ? [] : [NOT_BOUND_PROBLEM]),
];
