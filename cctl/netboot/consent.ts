/** Passes on the owner's consent to TPM encryption without Secure Boot, which iPXE needs to be off. */
import type { ClusterMachine } from "../../config/cluster/model.ts";
import type { FlagSpec } from "../../lib/core/arguments.ts";

export const pcr7ConsentFlag = {
  name: "acknowledge-pcr7",
  help: "With --netboot, allow TPM encryption without Secure Boot",
} as const satisfies FlagSpec;

/** Returns a warning if some of these new machines would boot from the network only to refuse their documents. */
export function formatMissingConsentWarning(machines: readonly ClusterMachine[]): string | undefined {
  const names = machines
    .filter(
      ({ settings }) => settings.install?.encrypt === "tpm2" || settings.luks.some(({ unlock }) => unlock === "tpm2"),
    )
    .map(({ name }) => name);
  if (names.length === 0) return undefined;
  return (
    `cctl: warning: network boot needs Secure Boot off, so ${names.join(", ")} will refuse to encrypt with the TPM\n` +
    `  hint: if you only need to protect disks that leave the machine, add --${pcr7ConsentFlag.name}\n`
  );
}
