/** Checks whether a LUKS volume can be bound to this machine's TPM, and whether the binding would protect it. */
import { type Finding, errorFinding } from "../lib/core/finding.ts";
import type { TpmFacts } from "./model.ts";

export const PCR7_CONSENT_KERNEL_ARGUMENT = "corium.luks-pcr7";
export const PCR7_ACKNOWLEDGED_VALUE = "acknowledged";
export const PCR7_CONSENT = `${PCR7_CONSENT_KERNEL_ARGUMENT}=${PCR7_ACKNOWLEDGED_VALUE}`;

export const UNUSABLE_TPM_HINT =
  "in the firmware setup, enable the TPM's SHA-256 PCR bank, or clear the TPM, which destroys every key that it holds";

export const lintTpmBinding = (name: string, path: string, facts: TpmFacts): readonly Finding[] =>
  lintBinding(`volume ${name}`, "use unlock: passphrase", path, facts);

export const lintSystemTpmBinding = (facts: TpmFacts): readonly Finding[] =>
  lintBinding("the encrypted system", "remove install.encrypt", "install.encrypt", facts);

/**
 * PCR 7 measures which signers the firmware trusts. Without Secure Boot, or under a BIOS, any software can
 * reproduce its value, so anyone with access to the machine can unseal a key that is bound to it.
 */
function lintBinding(subject: string, alternative: string, path: string, facts: TpmFacts): readonly Finding[] {
  if (facts.versionMajor !== 2) {
    const found = facts.versionMajor === undefined ? "no TPM" : `a TPM of version ${facts.versionMajor}`;
    const message = `${subject} needs a TPM 2 to unlock, but this machine has ${found}`;
    return [errorFinding("no-tpm2", path, message, `enable the TPM in the firmware setup, or ${alternative}`)];
  }
  if (facts.probeError !== undefined) {
    const { message, hint = "try again", details = [] } = facts.probeError;
    return [{ ...errorFinding("tpm-unusable", path, message, `${hint}; or ${alternative}`), details }];
  }
  if (facts.isEfi && facts.isSecureBoot) return [];
  const reason = facts.isEfi ? "Secure Boot is off" : "this machine booted in BIOS mode";
  const message = `${reason}, so the TPM (PCR 7) would unlock ${subject} for any software that is booted on this machine`;
  if (!facts.isAcknowledged) {
    const hint = `boot with Secure Boot enabled; or, to accept that the data is protected only if the disk is removed from the machine, add the kernel argument ${PCR7_CONSENT} when you boot it (with --netboot: add --acknowledge-pcr7 and restart the machine)`;
    return [errorFinding("pcr7-unmeasured", path, message, hint)];
  }
  return [
    {
      ...errorFinding("pcr7-unmeasured", path, message, "this risk was acknowledged on the kernel command line"),
      severity: "warning",
    },
  ];
}
