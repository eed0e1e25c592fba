// budget: 5400 s
// needs: Secure Boot tools
/** An encrypted, mirrored node whose image is signed with the owner's Secure Boot keys. */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { createSecureBootKeys } from "../../iso/build/secure-boot-keys.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image } from "./harness/disk.ts";
import { BOOT_TIMEOUT_MS, LOCKED_MENU_PATTERN, createEncryptedVmNode } from "./harness/encrypted-node.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { type TamperedDisk, copyDiskForTampering } from "./harness/tampered-disk.ts";
import { createConsoleTypist } from "./harness/typist.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const DOCUMENT = `role: single
cluster: { name: ship }
node: { name: node1 }
api: { enabled: true }
install: { disk: { serial: first }, mirror: { serial: second }, encrypt: tpm2 }
`;

const node = await createEncryptedVmNode("verified-boot", { isInSetupMode: true });
const { operator } = node;
const inDirectory = (name: string): string => join(operator.directory, name);
createSecureBootKeys(inDirectory("keys"));
const signWith = (args: string): readonly string[] => ["--secure-boot-keys", inDirectory("keys"), "--args", args];
const image = await node.buildImage("--secure-boot-keys", inDirectory("keys"));
const media = [{ path: image.iso, bootIndex: 2 }];
const disks = ["first", "second"].map((serial, bootIndex): VmDiskOptions & { readonly path: string } => ({
  serial,
  bootIndex,
  path: inDirectory(`${serial}.qcow2`),
  format: "qcow2",
}));
for (const { path } of disks) await createQcow2Image(path, { sizeMiB: 6144 });
afterAll(() => node.close());

const step = createTestSequence(3 * BOOT_TIMEOUT_MS);
const PROTECTED = {
  secureBoot: "owner-keys",
  encryption: {
    unlockedBy: "tpm",
    isBoundToTpm: true,
    recoveryKey: "present",
    recoveryKeyDigest: expect.any(String),
    isSecureBoot: true,
  },
} as const;
const readKey = (): string => node.readSavedKeys()[0] ?? "";

async function bootTampered(tamper: (disk: TamperedDisk) => Promise<unknown>): ReturnType<typeof node.boot> {
  await node.cut();
  const disk = await copyDiskForTampering(inDirectory("first.qcow2"), inDirectory("tampered.raw"));
  await tamper(disk);
  return node.boot({ disks: [{ serial: "first", path: disk.path, format: "raw", bootIndex: 0 }] });
}

async function expectNoTpmAccess(device: string): Promise<void> {
  const test = `cryptsetup open --test-passphrase --token-only ${device} >/dev/null 2>&1 && echo opens || echo locked`;
  expect(await node.run(`cryptsetup isLuks ${device} && { ${test}; }`)).toBe("locked");
}

step("the ISO enrolls the keys and installs, and the TPM unlocks only the initramfs", async () => {
  const vm = await node.boot({ disks, media });
  await vm.console.expect(/enrolled the Secure Boot keys/, BOOT_TIMEOUT_MS, {
    unless: /grub> |did not accept|^phase: /m,
  });
  await operator.enroll(vm, "node1", BOOT_TIMEOUT_MS, DOCUMENT);
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
  await vm.console.expect(/^phase: /m, BOOT_TIMEOUT_MS, { unless: /this node is locked.*|failed to boot.*/ });
  expect(await node.waitInService()).toMatchObject(PROTECTED);
  expect(await operator.must(["status", "node1"])).toContain("on, with your keys");
  await expectNoTpmAccess("/dev/md/corium-state");

  const oldKey = readKey();
  await operator.must(["luks", "recovery-system", "node1", "--yes"], BOOT_TIMEOUT_MS);
  expect([await node.testKey(oldKey), await node.testKey(readKey())]).toEqual([
    [2, 2],
    [0, 0],
  ]);
  await node.run("echo cargo >/srv/file; mdadm --wait /dev/md/corium-*; sync");
});

const REFUSED_CHANGES = {
  initramfs: ["initrd", (bytes: Buffer) => Buffer.concat([bytes, Buffer.alloc(4)])],
  "root hash": ["slot.env", (bytes: Buffer) => bytes.toString().replace(/roothash=\w+/, `roothash=${"0".repeat(64)}`)],
  "kernel argument": ["slot.env", (bytes: Buffer) => bytes.toString().replace("norandmaps", "break=init")],
} as const;

for (const [what, [file, edit]] of Object.entries(REFUSED_CHANGES))
  step(`GRUB refuses a changed ${what}`, async () => {
    const vm = await bootTampered((disk) => disk.editSlotFile(file, edit));
    await vm.console.expect(/bad signature[^]*both slots failed to boot/, BOOT_TIMEOUT_MS, { unless: /^phase: /m });
  });

step("Debian's signed GRUB and kernel boot, and leave the disk locked", async () => {
  const vm = await bootTampered((disk) =>
    disk.copyToEsp(inDirectory("image/boot/shimx64.efi"), "EFI/BOOT/BOOTX64.EFI"),
  );
  const [, reason] = await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  expect(reason).toContain("the TPM did not release the key");
  expect(await node.run("cat /proc/cmdline")).not.toContain("corium.verified");
  await expectNoTpmAccess("/dev/md/corium-state");
});

step("the ESP cannot add kernel arguments, and a data volume of someone else locks the node", async () => {
  const vm = await bootTampered(async (disk) => {
    await disk.editEspFile("corium/env", (text) => text.replace("good=A", "good=injected").slice(0, 1024));
    await disk.editEspFile("corium/id.cfg", () => 'set consoles="injected"\n');
    await disk.editEspFile("EFI/debian/grub.cfg", (text) => text.replace("boot=corium", "boot=corium injected"));
    await disk.copyToEsp(`${disk.path}.file`, "EFI/BOOT/grub.cfg");
  });
  await vm.console.expect(/^phase: /m, BOOT_TIMEOUT_MS, { unless: /this node is locked.*/ });
  expect(await node.run("cat /proc/cmdline")).toMatch(/^(?!.*injected).* corium\.verified=1 .* corium\.slot=A /);
  // Anyone can bind a volume to a TPM. The root shell of the test image is only the shortest way to do so.
  await node.run(`set -e; truncate -s 32M /run/other; printf key >/run/key
    cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /run/other /run/key
    systemd-cryptenroll --unlock-key-file=/run/key --tpm2-device=auto --tpm2-pcrs=7 /run/other
    dd if=/run/other of=/dev/md/corium-data bs=1M count=16 conv=fsync status=none`);
  const again = await node.boot({ disks: [{ serial: "first", path: inDirectory("tampered.raw"), format: "raw" }] });
  const [, reason] = await again.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  expect(reason).toContain("do not belong to the same installation");
  expect(await node.run("dmsetup ls | cut -f1")).toBe("corium-root");
  await expectNoTpmAccess("/dev/md/corium-state");
});

for (const disk of disks)
  step(`the ${disk.serial} disk boots alone and unattended`, async () => {
    await node.cut();
    const path = await createQcow2Image(inDirectory("alone.qcow2"), { backing: disk.path });
    await node.boot({ disks: [{ ...disk, path }] });
    expect(await node.waitInService()).toMatchObject(PROTECTED);
    expect(await node.run("cat /srv/file")).toBe("cargo");
  });

step("after a change of TPM, the recovery key unlocks the node and binds it again", async () => {
  const vm = await node.boot({ disks, tpm: "new-tpm" });
  await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  const type = createConsoleTypist(vm, BOOT_TIMEOUT_MS);
  await type("u", /input is hidden.*:/);
  await type(readKey(), /type bind or skip.*:/);
  await type("bind", /the next boot needs no key[^]*the node is starting/);
  expect((await node.waitInService()).encryption).toEqual({ ...PROTECTED.encryption, unlockedBy: "console" });
});

step("an upgrade brings new kernel arguments, and is unlocked unattended", async () => {
  const next = await buildTestRelease(operator.directory, "2.0.0-dev", { buildOptions: signWith("norandmaps nosmt") });
  await operator.must(["upgrade", "node1", next.path, "--yes"], UPGRADE_TIMEOUT_MS);
  expect(await node.waitInService()).toMatchObject({ ...PROTECTED, os: { booted: { slot: "B" } } });
  expect(await node.run("cat /proc/cmdline")).toEndWith(" norandmaps nosmt");
  const refused = await operator.cctl(["upgrade", "node1", "--kernel-args", "--yes"], BOOT_TIMEOUT_MS);
  expect(refused.stderr).toContain("signed with the owner's Secure Boot keys");
});

step("after a failed trial, the old slot is unlocked unattended", async () => {
  const edits = [["supervisor/encryption/open-system.ts", "/dev/tpmrm0", "/dev/absent"]] as const;
  const broken = await buildTestRelease(operator.directory, "3.0.0-dev", {
    edits,
    buildOptions: signWith("norandmaps"),
  });
  expect((await operator.cctl(["upgrade", "node1", broken.path, "--yes"], UPGRADE_TIMEOUT_MS)).exitCode).toBe(1);
  expect(await node.waitInService()).toMatchObject({
    ...PROTECTED,
    upgrade: { running: { version: "2.0.0-dev" }, failed: [{ version: "3.0.0-dev" }] },
  });
  expect(await node.run("cat /srv/file")).toBe("cargo");
});

step("after a reset, the node boots unattended and takes a new recovery key", async () => {
  const { vm } = node;
  const oldKey = readKey();
  vm.console.skip();
  await operator.must(["reset", "node1", "--destroy-cluster", "--confirm", "node1"], BOOT_TIMEOUT_MS);
  await operator.enroll(vm, "node1", BOOT_TIMEOUT_MS);
  await operator.must(["luks", "recovery-system", "node1", "--yes"], BOOT_TIMEOUT_MS);
  const status = await node.waitForStatus("the status after the reset", ({ encryption }) => encryption !== undefined);
  expect(status).toMatchObject(PROTECTED);
  expect(await node.testKey(oldKey)).toEqual([2, 2]);
  expect(await node.testKey(node.readSavedKeys().find((key) => key !== oldKey) ?? "")).toEqual([0, 0]);
});
