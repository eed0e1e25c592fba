/** Formats the `secure boot` and `encryption` rows of `cctl status`. */
import type { SystemEncryptionStatus } from "../../api/encryption.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import type { LabeledRow } from "../../lib/core/columns.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

const UNLOCKED_BY: Readonly<Record<string, string>> = {
  tpm: "by the TPM",
  console: "at the console",
  network: "over the network",
} satisfies Record<SystemEncryptionStatus["unlockedBy"], string>;

const SECURE_BOOT: Readonly<Record<string, string>> = {
  off: "off",
  "debian-keys": "on, with Debian's keys: the initramfs, root hash and kernel arguments are not verified",
  "owner-keys": "on, with your keys: the kernel, its arguments, the initramfs and the root image are verified",
} satisfies Record<NonNullable<NodeAnswer["secureBoot"]>, string>;

export const formatSecureBootRows = ({ secureBoot }: NodeAnswer): readonly LabeledRow[] =>
  secureBoot === undefined ? [] : [["secure boot", SECURE_BOOT[secureBoot] ?? escapeControlChars(secureBoot)]];

export function formatEncryptionRows(
  { encryption, health, os, secureBoot }: NodeAnswer,
  paint: Colorizer,
  localName: string,
): readonly LabeledRow[] {
  if (encryption === undefined) {
    // An encrypted node that failed to read its LUKS headers has only the health check.
    if (health.checks.some(({ name }) => name === "encryption")) return [["encryption", "unknown, see health"]];
    // Only an installed system boots from a slot.
    return os.booted.slot === undefined ? [] : [["encryption", "system disk not encrypted"]];
  }
  const { unlockedBy, isBoundToTpm, recoveryKey, isSecureBoot } = encryption;
  const node = escapeControlChars(localName);
  const problems = [
    recoveryKey === "missing" && `no recovery key: run cctl luks recovery-system ${node}`,
    recoveryKey === "exposed" && `recovery key exposed: run cctl luks recovery-system ${node}`,
    !isBoundToTpm && `not bound to the TPM: after the next boot, run cctl luks unlock-system ${node} --bind-tpm`,
  ].filter((problem) => problem !== false);
  const state = `system disk encrypted, unlocked ${UNLOCKED_BY[unlockedBy] ?? escapeControlChars(unlockedBy)}`;
  return [
    ["encryption", `${state}, Secure Boot ${isSecureBoot ? "on" : "off"}`],
    ...problems.map((problem): LabeledRow => ["", paint(problem, "yellow")]),
    [
      "",
      secureBoot === "owner-keys"
        ? "protects a stolen disk or machine, except against attacks on its memory or TPM bus"
        : "protects only a disk that leaves the machine, not a stolen machine",
    ],
  ];
}
