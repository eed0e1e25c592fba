// budget: 5400 s
/** An encrypted, mirrored system that is installed with nobody present, with Secure Boot and a software TPM. */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { deriveAgeRecipients, generateAgeIdentity } from "../../lib/archive/age.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image } from "./harness/disk.ts";
import { BOOT_TIMEOUT_MS, LOCKED_MENU_PATTERN, createEncryptedVmNode } from "./harness/encrypted-node.ts";
import { getTestImage } from "./harness/image.ts";
import { buildTestRelease } from "./harness/releases.ts";

const node = await createEncryptedVmNode("encrypted-mirror");
const { operator } = node;
const ageKey = await generateAgeIdentity();
const recipients = await deriveAgeRecipients(ageKey);
writeFileSync(join(operator.directory, "age.key"), ageKey.reveal(), { mode: 0o600 });
const image = await getTestImage(`role: single
cluster: { name: ship }
node: { name: node1 }
api: { enabled: true, operatorCA: ${JSON.stringify(await Bun.file(join(operator.directory, "store/operator-ca.pem")).text())} }
backup: { recipients: ${JSON.stringify(recipients.ok && recipients.value)} }
install: { disk: { serial: first }, mirror: { serial: second }, encrypt: tpm2 }
`);
const disks = ["first", "second"].map((serial, bootIndex): VmDiskOptions & { readonly path: string } => ({
  serial,
  bootIndex,
  path: join(operator.directory, `${serial}.qcow2`),
  format: "qcow2",
}));
for (const { path } of disks) await createQcow2Image(path, { sizeMiB: 6144 });
afterAll(() => node.close());

const step = createTestSequence(2 * BOOT_TIMEOUT_MS);
const media = [{ path: image.iso, bootIndex: 2 }];
const UNLOCKED_BY_TPM = { unlockedBy: "tpm", isBoundToTpm: true, recoveryKey: "present", isSecureBoot: true } as const;

step("the installation resumes after a power cut between the two volumes", async () => {
  const first = await node.boot({ disks, media });
  await first.console.expect(/^phase: /m, BOOT_TIMEOUT_MS);
  await node.run('until [ "$(blkid -p -s LABEL -o value /dev/md/corium-state)" = corium.state ]; do sleep 0.5; done');
  const vm = await node.boot({ disks, media });
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
  const [fingerprint] = await vm.console.expect(/SHA256:[A-Za-z0-9+/]{43}/, BOOT_TIMEOUT_MS);
  await node.waitListening();
  await operator.must(["trust", `127.0.0.1:${vm.port(7443)}`, "--fingerprint", fingerprint, "--name", "node1"]);
  expect((await node.waitInService()).encryption).toEqual(UNLOCKED_BY_TPM);
  await node.run("echo cargo >/srv/file; sync; mdadm --wait /dev/md/corium-*; true");
});

step("a trial boot that the TPM does not unlock returns to the old slot", async () => {
  const edits = [["supervisor/encryption/open-system.ts", "/dev/tpmrm0", "/dev/absent"]] as const;
  const broken = await buildTestRelease(operator.directory, "0.2.0-dev", { edits });
  const upgraded = await operator.cctl(["upgrade", "node1", broken.path, "--yes"], BOOT_TIMEOUT_MS);
  expect(upgraded.exitCode).toBe(1);
  expect(await node.waitInService()).toMatchObject({
    encryption: UNLOCKED_BY_TPM,
    upgrade: { running: { version: "0.1.0-dev" }, failed: [{ version: "0.2.0-dev" }] },
  });
});

step("with a new TPM, cctl unlock decrypts the recovery key with a recipient's key", async () => {
  const vm = await node.boot({ disks, tpm: "new-tpm" });
  await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  await node.waitListening();
  await operator.must(["unlock", "node1", "--yes", "--bind-tpm", "--key", "age.key"], BOOT_TIMEOUT_MS);
  expect((await node.waitInService()).encryption).toEqual({ ...UNLOCKED_BY_TPM, unlockedBy: "network" });
  await node.run("mdadm --wait /dev/md/corium-*; sync");
  await node.cut();
});

for (const disk of disks)
  step(`the ${disk.serial} disk boots alone and unattended`, async () => {
    const path = join(operator.directory, `${disk.serial}-alone.qcow2`);
    await createQcow2Image(path, { backing: disk.path });
    await node.boot({ disks: [{ ...disk, path }], tpm: "new-tpm" });
    expect((await node.waitInService()).encryption).toEqual(UNLOCKED_BY_TPM);
    expect(await node.run("cat /srv/file")).toBe("cargo");
  });
