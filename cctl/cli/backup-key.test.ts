import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import {
  encryptSampleBackup,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
} from "../../test/support/sample-backup.ts";

const { key, recipient } = await generateBackupKeyPair();
const identity = /^AGE-.*/m.exec(key.reveal())?.[0] ?? "";

async function checkBackupWith(keyFile: string | Uint8Array) {
  const sealed = await encryptSampleBackup(SAMPLE_BACKUP_FACTS, SAMPLE_BACKUP_CONTENT, [recipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  const host = fakeHost();
  host.put("/backup.age", sealed.value.bytes);
  host.put("/my.key", keyFile);
  return runCctl(host, ["backup", "check", "/backup.age", "--key", "/my.key"]);
}

test.each([
  ["in UTF-16", Buffer.from(`\ufeff${key.reveal().replaceAll("\n", "\r\n")}`, "utf16le")],
  ["in lower case", identity.toLowerCase()],
  ["in quotes", `"${identity}"`],
])("reads a key %s", async (_, keyFile) => {
  expect(await checkBackupWith(keyFile)).toMatchObject({ status: 0 });
});

const withCharacter30 = (character: string): string =>
  `# mine\n${identity.slice(0, 29)}${character}${identity.slice(30)}\n`;

test.each([
  [
    "line 2 of /my.key is invalid: its checksum does not match; character 30 is",
    withCharacter30(identity[29] === "Q" ? "P" : "Q"),
  ],
  ["character 30 is probably mistyped", withCharacter30("O")],
  ["character 30 is probably mistyped", withCharacter30("-")],
  ["line 1 looks like one, but its first 16 characters", identity.replace("KEY-1", "KEY-I")],
  ["it has 73 characters instead of 74", withCharacter30("")],
  ["is the public key", recipient],
  ["the file is encrypted", "-----BEGIN AGE ENCRYPTED FILE-----\n"],
])("explains an unusable key without printing it: %s", async (cause, keyFile) => {
  const { status, all } = await checkBackupWith(keyFile);
  expect([status, all]).toEqual([1, expect.stringContaining(cause)]);
  expect(all).not.toContain(identity.slice(32, 42));
});
