import { expect, test } from "bun:test";
import {
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
  encryptSampleBackup,
  generateBackupKeyPair,
} from "../../test/support/sample-backup.ts";
import { decryptPasswords, readVolumeDataFlags } from "./volume-restore.ts";

test("does not return the content of an age file that is not a password", async () => {
  const { key, recipient } = await generateBackupKeyPair();
  const backup = await encryptSampleBackup(SAMPLE_BACKUP_FACTS, SAMPLE_BACKUP_CONTENT, [recipient]);
  if (!backup.ok) throw new Error(backup.error.message);
  const encryptedPassword = Buffer.from(backup.value.bytes).toString("base64");
  expect(await decryptPasswords([{ id: "n1", encryptedPassword }], key)).toEqual({ n1: "" });
});

test("refuses an unknown --volume-data", () => {
  expect(readVolumeDataFlags(new Map([["volume-data", "no"]]))).toMatchObject({ error: { code: "usage" } });
});
