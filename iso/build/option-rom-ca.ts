/** Asks the owner for the CA that signs recent option ROMs. It does not sign shim, so the build has no copy of it. */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { EXTRA_CERTIFICATES_FILE, readExtraCertificates } from "./secure-boot-keys.ts";

/** The SHA-256 fingerprint of Microsoft Option ROM UEFI CA 2023. */
const OPTION_ROM_CA_SHA256 = "e5be3e64c6e66a281457ecdece0d6d0787577aad2a3a0144262c10c14ba8d8f1";

/** Returns a warning, unless the key directory has the certificate. */
export function findOptionRomCaWarning(directory: string, sha256: string = OPTION_ROM_CA_SHA256): string | undefined {
  const fingerprints = readExtraCertificates(directory).map((der) => createHash("sha256").update(der).digest("hex"));
  if (fingerprints.includes(sha256)) return undefined;
  return (
    "warning: do NOT clear a machine's Secure Boot keys yet. Without the certificate Microsoft Option ROM UEFI CA 2023, " +
    "a recent graphics, RAID or network card does not start, and you may be unable to see the firmware setup\n" +
    `  hint: add it to ${join(directory, EXTRA_CERTIFICATES_FILE)}, then build the image; ` +
    "docs/guides/secure-boot-keys.md has the commands"
  );
}
