// budget: 5400 s
/** Installs and upgrades an encrypted node with Secure Boot on, to a release with a different boot loader. */
import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { BootloaderAnswer } from "../../api/upgrade.ts";
import { renderInstalledGrubConfig } from "../../iso/grub-installed.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createRawImage, writeImageBytes } from "./harness/disk.ts";
import { BOOT_TIMEOUT_MS, createEncryptedVmNode } from "./harness/encrypted-node.ts";
import { readTestImageMetadata } from "./harness/image.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { ReplayedImage } from "./harness/replayed-image.ts";
import { countLoggedEntries, readWriteLog } from "./harness/write-log.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";

const DOCUMENT = `role: single
cluster: { name: shop }
node: { name: node1 }
api: { enabled: true }
install: { disk: { serial: system }, encrypt: tpm2 }
`;
const MIB = 1024 * 1024;
const [ESP_START, ESP_BYTES] = [2 * MIB, 512 * MIB];
const ESP_PATHS = ["BOOT/BOOTX64.EFI", "BOOT/grubx64.efi", "debian/grub.cfg"].map((path) => `::/EFI/${path}`);
const MARKER = "this is the next boot loader";

const node = await createEncryptedVmNode("bootloader");
const image = await node.buildImage();
const readBootFile = (name: string): Buffer => readFileSync(join(readTestImageMetadata(image).bootFiles, name));

/** A signature does not cover the checksum in the PE header, so the changed program still passes Secure Boot. */
function withOtherChecksum(program: Buffer): Buffer {
  const at = program.readUInt32LE(0x3c) + 88;
  program.writeUInt8(program.readUInt8(at) ^ 1, at);
  return program;
}

const OLD = [readBootFile("shimx64.efi"), readBootFile("grubx64.efi"), Buffer.from(renderInstalledGrubConfig("amd64"))];
const NEW = {
  "shimx64.efi": withOtherChecksum(readBootFile("shimx64.efi")),
  "grubx64.efi": withOtherChecksum(readBootFile("grubx64.efi")),
  "grub.cfg": Buffer.from(`${renderInstalledGrubConfig("amd64")}echo "${MARKER}"\n`),
};

const { operator } = node;
const disk = { serial: "system", path: createRawImage(join(operator.directory, "system.raw"), 6144), bootIndex: 0 };
const writeLog = join(operator.directory, "writes.log");
afterAll(() => node.close());

const nextFiles = Object.entries({
  ...NEW,
  "core.img": Buffer.concat([readBootFile("core.img"), Buffer.from(MARKER)]),
});
const nextRelease = buildTestRelease(operator.directory, "2.0.0-dev", {
  files: Object.fromEntries(nextFiles.map(([name, bytes]) => [`usr/share/corium/boot/${name}`, bytes])),
});

function identifyBootloader(esp = `${disk.path}@@${ESP_START}`): "old" | "new" | "broken" {
  const found = Buffer.concat(
    ESP_PATHS.map((path) => spawnSync("mcopy", ["-i", esp, path, "-"], { maxBuffer: 64 * MIB }).stdout),
  );
  if (found.equals(Buffer.concat(OLD))) return "old";
  return found.equals(Buffer.concat(Object.values(NEW))) ? "new" : "broken";
}

/** Waits until the TPM has unlocked this slot and the node has compared its boot loaders. */
async function waitForSlot(slot: "A" | "B"): Promise<BootloaderAnswer | undefined> {
  const { encryption, os } = await node.waitInService();
  expect([os.booted.slot, encryption]).toMatchObject([slot, { unlockedBy: "tpm", isSecureBoot: true }]);
  const status = await node.waitForStatus("the state of the boot loader", ({ bootloader }) => bootloader !== undefined);
  return status.bootloader;
}

const update = () => operator.must(["bootloader", "update", "node1", "--yes"], BOOT_TIMEOUT_MS);
const step = createTestSequence(2 * BOOT_TIMEOUT_MS);

step("an installation with Secure Boot on writes the image's boot loader", async () => {
  const vm = await node.boot({ disks: [{ ...disk, writeLog }], media: [{ path: image.iso, bootIndex: 1 }] });
  await operator.enroll(vm, "node1", BOOT_TIMEOUT_MS, DOCUMENT);
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
  expect([await waitForSlot("A"), identifyBootloader()]).toEqual([{ state: "current" }, "old"]);
});

step("after an upgrade, a new shim waits for the operator and the ESP keeps the old one", async () => {
  const next = await nextRelease;
  await operator.must(["upgrade", "node1", next.path, "--yes"], UPGRADE_TIMEOUT_MS);
  expect(await waitForSlot("B")).toEqual({ state: "waiting", tpmBound: { hasSystem: true, volumes: [] } });
  expect(await operator.must(["status", "node1"])).toContain("run cctl bootloader update node1");
  expect(identifyBootloader()).toBe("old");
});

step("a power loss after any write of the update leaves the old or the new boot loader", async () => {
  const begin = countLoggedEntries(writeLog);
  await update();
  await node.run("sync /dev/vda");
  await node.cut();
  expect(identifyBootloader()).toBe("new");

  const log = readWriteLog(writeLog);
  const replayed = new ReplayedImage(log);
  const esp = replayed.view(ESP_START, ESP_BYTES);
  const outcomes: string[] = [];
  let interrupted: Buffer | undefined;
  for (let at = begin + 1; at <= log.entries.length; at += 1) {
    const offset = (log.entries[at - 1]?.sector ?? 0) * log.sectorBytes;
    if (offset < ESP_START || offset >= ESP_START + ESP_BYTES) continue;
    for (let seed = 8 * at; seed < 8 * at + 4; seed += 1) {
      replayed.cutAt({ at, seed });
      outcomes.push(identifyBootloader(esp.extract(join(operator.directory, "esp.raw"))));
    }
    // Everything that the ESP has ever held is in its first 32 MiB.
    interrupted ??= [esp.read(0, 32 * MIB)].find((bytes) => bytes.includes("UPDATE  1  "));
  }
  process.stdout.write(`${outcomes.length} power losses were checked\n`);
  expect(new Set(outcomes)).toEqual(new Set(["old", "new"]));

  // The next step boots the first state in which the new directory exists.
  if (interrupted === undefined) throw new Error("no power loss left a new directory behind");
  writeImageBytes(disk.path, ESP_START, interrupted);
  expect(identifyBootloader()).toBe("old");
});

step("the node boots after such a power loss, and the repeated update boots the new slot", async () => {
  await node.boot({ disks: [disk] });
  expect((await waitForSlot("B"))?.state).toBe("waiting");
  await update();
  const vm = await node.boot({ disks: [disk] });
  await vm.console.expect(new RegExp(MARKER), BOOT_TIMEOUT_MS);
  expect(await waitForSlot("B")).toEqual({ state: "current" });
  expect(await node.run(`grep -ac "${MARKER}" /dev/vda1`)).toBe("1");
});

step("a file that is not measured into PCR 7 is replaced unattended", async () => {
  await node.run("mount /dev/vda2 /mnt && echo '# edited' >>/mnt/EFI/debian/grub.cfg && umount /mnt");
  await node.run("systemctl restart corium-apid");
  await node.waitForStatus("the update of the boot loader", ({ bootloader }) => bootloader?.state === "updated");
  expect(identifyBootloader()).toBe("new");
});

step("the new boot loader boots the old slot, which does not downgrade it", async () => {
  await operator.must(["rollback", "node1", "--yes"], BOOT_TIMEOUT_MS);
  expect(await waitForSlot("A")).toEqual({ state: "newer" });
  expect(identifyBootloader()).toBe("new");
});
