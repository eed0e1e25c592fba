import { expect, test } from "bun:test";
import type { SystemEncryptionStatus } from "../../api/encryption.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatEncryptionRows } from "./encryption.ts";
import { plainColorizer } from "./printable.ts";

const HEALTHY: SystemEncryptionStatus = {
  unlockedBy: "tpm",
  isBoundToTpm: true,
  recoveryKey: "present",
  isSecureBoot: true,
};
const LIMIT = "protects only a disk that leaves the machine, not a stolen machine";

function format(fields: object): readonly string[] {
  const node = { os: { booted: { slot: "A" } }, health: { checks: [] }, ...fields } as unknown as NodeAnswer;
  return formatEncryptionRows(node, plainColorizer, "shop").map(([, text]) => text);
}

test("an encrypted node shows what unlocked it and what encryption does not protect", () => {
  expect(format({ encryption: HEALTHY })).toEqual([
    "system disk encrypted, unlocked by the TPM, Secure Boot on",
    LIMIT,
  ]);
});

test("each problem names its next command", () => {
  expect(format({ encryption: { ...HEALTHY, recoveryKey: "missing", isBoundToTpm: false } }).slice(1, -1)).toEqual([
    "no recovery key: run cctl luks recovery-system shop",
    "not bound to the TPM: after the next boot, run cctl luks unlock-system shop --bind-tpm",
  ]);
});

test("only an installed node that is known to be unencrypted is shown as not encrypted", () => {
  expect(format({})).toEqual(["system disk not encrypted"]);
  expect(format({ os: { booted: {} } })).toEqual([]);
  expect(format({ health: { checks: [{ name: "encryption", ok: false }] } })).toEqual(["unknown, see health"]);
});
