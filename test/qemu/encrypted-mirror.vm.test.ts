// budget: 5400 s
/** An encrypted, mirrored system that is installed with nobody present, with Secure Boot and a software TPM. */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { deriveAgeRecipients, generateAgeIdentity } from "../../lib/archive/age.ts";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { DISABLE_ASLR_ARGUMENT, type VmDiskOptions } from "../../sandbox/qemu/options.ts";
import type { Vm } from "../../sandbox/qemu/vm.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image, runHostTool } from "./harness/disk.ts";
import { BOOT_TIMEOUT_MS, LOCKED_MENU_PATTERN, createEncryptedVmNode } from "./harness/encrypted-node.ts";
import { buildTestImage } from "./harness/image.ts";
import { addOverlay, corruptPartitions, listWrittenPartitions } from "./harness/partitions.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";

const node = await createEncryptedVmNode("encrypted-mirror");
const { operator } = node;
const ageKey = await generateAgeIdentity();
const recipients = await deriveAgeRecipients(ageKey);
writeFileSync(join(operator.directory, "age.key"), ageKey.reveal(), { mode: 0o600 });
const DOCUMENT = `role: single
cluster: { name: ship }
node: { name: node1 }
api: { enabled: true, operatorCA: ${JSON.stringify(await Bun.file(join(operator.directory, "store/operator-ca.pem")).text())} }
backup: { enabled: true, recipients: ${JSON.stringify(recipients.ok && recipients.value)} }
install: { disk: { serial: first }, mirror: { serial: second }, encrypt: tpm2 }
`;
const documentPath = join(operator.directory, "node.yaml");
writeFileSync(documentPath, DOCUMENT);
const image = await node.buildImage("--config", documentPath);
const createDisk = async (serial: string, bootIndex: number): Promise<VmDiskOptions> => {
  const path = await createQcow2Image(join(operator.directory, `${serial}.qcow2`), { sizeMiB: 6144 });
  return { serial, bootIndex, path, format: "qcow2" };
};
const [first, second, third] = [
  await createDisk("first", 0),
  await createDisk("second", 1),
  await createDisk("third", 1),
];
const disks = [first, second];
afterAll(() => node.close());

const step = createTestSequence(2 * BOOT_TIMEOUT_MS);
const media = [{ path: image.iso, bootIndex: 2 }];
const PLANTED = "planted-before-the-replacement-7f3a91c2";
const UNLOCKED_BY_TPM = {
  unlockedBy: "tpm",
  isBoundToTpm: true,
  recoveryKey: "present",
  recoveryKeyDigest: expect.any(String),
  isSecureBoot: true,
} as const;

step("the installation resumes after a power cut between the two volumes", async () => {
  const interrupted = await node.boot({ disks, media });
  await interrupted.console.expect(/^phase: /m, BOOT_TIMEOUT_MS);
  await node.run('until [ "$(blkid -p -s LABEL -o value /dev/md/corium-state)" = corium.state ]; do sleep 0.5; done');
  const vm = await node.boot({ disks, media });
  // The installed node keeps the identity of the live system that finishes the installation.
  const [, fingerprint = ""] = await vm.console.expect(/^fingerprint: (SHA256:\S{43})/m, BOOT_TIMEOUT_MS);
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
  await vm.console.expect(/phase: .*\(slot A\)/, BOOT_TIMEOUT_MS);
  await node.waitListening();
  await operator.must(["trust", `127.0.0.1:${vm.port(7443)}`, "--fingerprint", fingerprint, "--name", "node1"]);
  expect((await node.waitInService()).encryption).toEqual(UNLOCKED_BY_TPM);
  await node.run("echo cargo >/srv/file; sync; mdadm --wait /dev/md/corium-*; true");
});

step("a trial boot that the TPM does not unlock returns to the old slot", async () => {
  const edits = [["supervisor/encryption/open-system.ts", "/dev/tpmrm0", "/dev/absent"]] as const;
  const broken = await buildTestRelease(operator.directory, "2.0.0-dev", { edits });
  const upgraded = await operator.cctl(["upgrade", "node1", broken.path, "--yes"], UPGRADE_TIMEOUT_MS);
  expect(upgraded.exitCode).toBe(1);
  expect(await node.waitInService()).toMatchObject({
    encryption: UNLOCKED_BY_TPM,
    upgrade: { running: { version: THIS_VERSION }, failed: [{ version: "2.0.0-dev" }] },
  });
});

step("with a new TPM, cctl luks unlock-system decrypts the recovery key with a recipient's key", async () => {
  const vm = await node.boot({ disks, tpm: "new-tpm" });
  await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  await node.waitListening();
  await operator.must(["luks", "unlock-system", "node1", "--yes", "--bind-tpm", "--key", "age.key"], BOOT_TIMEOUT_MS);
  expect((await node.waitInService()).encryption).toEqual({ ...UNLOCKED_BY_TPM, unlockedBy: "network" });
  await node.run("mdadm --wait /dev/md/corium-*; sync");
  await node.cut();
});

/** Boots the disks, and expects the node to come into service with its data while nobody is present. */
async function expectUnattendedBoot(...attached: VmDiskOptions[]): Promise<Vm> {
  const vm = await node.boot({ disks: attached, tpm: "new-tpm" });
  expect((await node.waitInService()).encryption).toEqual(UNLOCKED_BY_TPM);
  expect(await node.run("cat /srv/file")).toBe("cargo");
  return vm;
}

step("the second disk boots alone and unattended", async () => {
  await expectUnattendedBoot(await addOverlay(second));
});

step("the first disk boots alone, and a replacement disk gets only encrypted data", async () => {
  const vm = await expectUnattendedBoot(first, third);
  await node.run(`echo ${PLANTED} >/srv/secret; echo ${PLANTED} >/var/lib/corium/secret; sync`);
  const replace = ["disk", "replace", "node1", "system", "--old", "second", "--new", "third", "--yes"];
  await operator.must(replace, 2 * BOOT_TIMEOUT_MS);
  await vm.console.expect(/array: system raid1 healthy 2\/2/, BOOT_TIMEOUT_MS);
  await node.run("sync");
  await node.cut();
  const countMatches = (text: string): Promise<string> =>
    runHostTool(["sh", "-c", 'grep -acF "$0" "$1"; true', text, third.path ?? ""]);
  expect(Number(await countMatches("corium-unlock"))).toBeGreaterThan(0);
  expect(Number(await countMatches(PLANTED))).toBe(0);
});

step("the replacement disk boots alone and unattended", async () => {
  await expectUnattendedBoot(await addOverlay(third));
  expect(await node.run("cat /srv/secret /var/lib/corium/secret")).toBe(`${PLANTED}\n${PLANTED}`);
  await node.cut();
});

step("a renewal reads the state through the TPM, writes only the other slot, and needs no key afterward", async () => {
  // With slot A gone, only the state partition can tell which release the node ran, so a locked node would be refused.
  for (const disk of [first, third]) await corruptPartitions(disk, "corium-boot-a", "corium-root-a");
  const damaged = [await addOverlay(first), await addOverlay(third)];
  const renewal = await buildTestImage(undefined, `corium.renew=first ${DISABLE_ASLR_ARGUMENT}`);
  const vm = await node.boot({
    disks: damaged.map((disk, at) => ({ ...disk, bootIndex: at + 1 })),
    media: [{ path: renewal.iso, bootIndex: 0 }],
    tpm: "new-tpm",
    isRebootExit: true,
  });
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /error: .*|already has this build/ });
  await node.cut();
  for (const disk of damaged) expect(await listWrittenPartitions(disk)).toEqual(["boot-b", "root-b"]);
  await expectUnattendedBoot(...damaged);
  expect(JSON.parse(await node.run("corium bootstate show"))).toMatchObject({ good: "B", booted: "B" });
});
