/**
 * Tests renewing a node on a real block device with the real tools: on an intact disk, on a damaged one, when refused,
 * when killed, and on power loss.
 */
// budget: 900 s
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BootSlot } from "../../boot/bootenv.ts";
import { decodeSlotEnv } from "../../boot/bootenv.ts";
import type { UefiRegistration } from "../../boot/uefi/register.ts";
import { fail } from "../../lib/core/app-error.ts";
import { k0sMinorOf } from "../../lib/bundle/model.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { BootMediaRelease } from "../../provision/renew/model.ts";
import { listRenewableInstallations, renewInstalledOs } from "../../supervisor/first-boot/renew-system.ts";
import { readFinishedInstallDisk } from "../qemu/harness/power-loss-install.ts";
import { readImageBytes } from "../qemu/harness/disk.ts";
import { ReplayedImage } from "../qemu/harness/replayed-image.ts";
import { readWriteLog } from "../qemu/harness/write-log.ts";
import {
  attachBlankInstallDisk,
  simulateReboot,
  fakeBootFilesDirectory,
  detachInstallDisks,
  readMbrActiveFlags,
  readPartitionTable,
  removeFakeBootMedia,
  createLoopHost,
  SimulatedPowerLoss,
  createScratchDirectory,
  createFakeBootMedia,
  MIB,
  readSectorsWritten,
  INSTALL_DISK_SIZE_MIB,
} from "./install-rig.ts";
import { attachLoggedLoopDevice, writeLogSkipReason } from "./logged-device.ts";
import {
  attachFileAsLoopDevice,
  type LoopDevice,
  listMountedLoopNodes,
  runOrThrow,
  loopTestSkipReason,
} from "./loop-device.ts";
import {
  readBootPartitionFile,
  readBootEnvFromEsp,
  readEspFile,
  installBootstrappedNode,
  createRenewalPorts,
  writeMirrorSuperblocks,
  createReleaseMedia,
  withStatePartition,
  loopPartitionPath,
  runRenewal,
  SLOT_PARTITION_NUMBERS,
  biosBootsCoreImage,
  withStateDatabase,
} from "./renew-rig.ts";

const reason = loopTestSkipReason(
  "mkfs.ext4",
  "mkfs.vfat",
  "sfdisk",
  "partx",
  "cmp",
  "mount",
  "mcopy",
  "debugfs",
  "mdadm",
);
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);

const LIMIT_MS = 400_000;
const copies: LoopDevice[] = [];
let original = "";
let k0s = "";
let next: BootMediaRelease;

beforeAll(async () => {
  createFakeBootMedia();
  if (reason !== undefined) return;
  const device = attachBlankInstallDisk();
  k0s = await installBootstrappedNode(device);
  original = copyDisk(device);
  detachInstallDisks();
  next = createReleaseMedia("0.2.0", k0s);
}, LIMIT_MS);
afterAll(removeFakeBootMedia);
afterEach(() => {
  simulateReboot(copies);
  for (const device of copies.splice(0)) device.detach();
  detachInstallDisks();
});

function copyDisk({ file }: Pick<LoopDevice, "file">): string {
  const copy = join(createScratchDirectory(), "disk.raw");
  runOrThrow("cp", "--sparse=always", file, copy);
  return copy;
}

function node(file = original): LoopDevice {
  const device = attachFileAsLoopDevice(copyDisk({ file }));
  copies.push(device);
  simulateReboot([device]);
  return device;
}

const destroy = (path: string, bytes = MIB): string =>
  runOrThrow("dd", "if=/dev/zero", `of=${path}`, `bs=${bytes}`, "count=1", "conv=notrunc,fsync");

const sectorsWrittenTo = (device: LoopDevice, ...numbers: readonly number[]): readonly string[] =>
  numbers.map((number) => {
    const stat = readFileSync(
      `${loopPartitionPath(device, number).replace("/dev/", "/sys/class/block/")}/stat`,
      "utf8",
    );
    return stat.trim().split(/\s+/)[6] ?? "";
  });

/** Asserts that everything the machine reads at boot comes from the given media, and returns the kernel arguments. */
function expectToBoot(device: LoopDevice, slot: BootSlot, { image, version }: BootMediaRelease): string | undefined {
  const esp = loopPartitionPath(device, 2);
  const [bootPart, root] = [
    loopPartitionPath(device, SLOT_PARTITION_NUMBERS[slot].boot),
    loopPartitionPath(device, SLOT_PARTITION_NUMBERS[slot].root),
  ];
  const own = (name: string): Buffer => readFileSync(join(image.directory, name));
  const env = readBootEnvFromEsp(esp);
  expect([env?.good, env?.try, env?.state[slot]]).toEqual([slot, undefined, "good"]);
  expect(readEspFile(esp, "corium/id.cfg").toString()).toBe(`set installation=${env?.id}\n`);
  expect(readEspFile(esp, "EFI/BOOT/grubx64.efi")).toEqual(own("grubx64.efi"));
  expect(readEspFile(esp, "EFI/debian/grub.cfg")).toEqual(own("grub.cfg"));
  expect(biosBootsCoreImage((at, length) => readImageBytes(device.path, at, length), image.directory)).toBe(true);
  expect(readImageBytes(root, 0, image.rootBytes).equals(own("root.img"))).toBe(true);
  for (const name of ["vmlinuz", "initrd"]) expect(readBootPartitionFile(bootPart, name).equals(own(name))).toBe(true);
  const slotEnv = decodeSlotEnv(readBootPartitionFile(bootPart, "slot.env").toString());
  expect(slotEnv).toMatchObject({ version, rootHash: image.rootHash });
  expect(listMountedLoopNodes(device)).toEqual([]);
  return slotEnv?.args;
}

const k0sAhead = (minors: number): string => `v1.${(k0sMinorOf(k0s) ?? 0) + minors}.0+k0s.0`;

describe.skipIf(reason !== undefined)("a renewal [needs root, loop devices]", () => {
  test(
    "adds a missing active flag to the MBR, and only warns if the firmware refuses a boot entry",
    async () => {
      const device = node();
      runOrThrow("dd", "if=/dev/zero", `of=${device.path}`, "bs=1", "seek=462", "count=16", "conv=notrunc,fsync");
      simulateReboot([device]);
      const registrations: UefiRegistration[] = [];
      const registerBootEntries = async (registration: UefiRegistration) => {
        registrations.push(registration);
        return fail("uefi-entry", "refused");
      };
      const renewed = await renewInstalledOs({ ...createRenewalPorts([device], next), registerBootEntries }, "LOOP");
      expect(renewed).toMatchObject({ ok: true, value: { isChanged: true, warning: "refused" } });
      const espPartUuid = readPartitionTable(device)[1]?.uuid.toLowerCase() ?? "";
      expect(registrations).toEqual([{ disks: [{ path: device.path, espPartUuid }], removesStaleEntries: false }]);
      expect(readMbrActiveFlags(device)).toEqual([0, 0x80]);
      expectToBoot(device, "B", next);
    },
    LIMIT_MS,
  );

  test(
    "writes only the other slot; a repeat writes nothing, and a later release goes to the first slot",
    async () => {
      const device = node();
      const before = sectorsWrittenTo(device, 3, 5, 7, 8);
      expect(await runRenewal(createRenewalPorts([device], next))).toBe("renewed");
      expect(expectToBoot(device, "B", next)).toBe("console=ttyS0");
      expect(readBootEnvFromEsp(loopPartitionPath(device, 2))?.state.A).toBe("good");
      expect(sectorsWrittenTo(device, 3, 5, 7, 8)).toEqual(before);

      const written = readSectorsWritten(device);
      expect(await runRenewal(createRenewalPorts([device], next))).toBe("unchanged");
      expect(readSectorsWritten(device)).toBe(written);

      const later = createReleaseMedia("0.3.0", k0sAhead(1));
      expect(
        await runRenewal(createRenewalPorts([device], later), readBootEnvFromEsp(loopPartitionPath(device, 2))?.id),
      ).toBe("renewed");
      expect(expectToBoot(device, "A", later)).toBe("console=ttyS0");
      expect(readBootEnvFromEsp(loopPartitionPath(device, 2))?.state.B).toBe("fail");
    },
    LIMIT_MS,
  );

  test(
    "repairs a disk with destroyed boot code, ESP and slot, and later rewrites only what is damaged again",
    async () => {
      const device = node();
      destroy(device.path, 440);
      for (const number of [1, 2, 3, 5]) destroy(loopPartitionPath(device, number));
      expect(await runRenewal(createRenewalPorts([device], next))).toBe("renewed");
      expect(expectToBoot(device, "B", next)).toBe("hostname=of-the-medium");
      expect(readBootEnvFromEsp(loopPartitionPath(device, 2))?.state.A).toBe("fail");

      const before = sectorsWrittenTo(device, 3, 4, 5, 6);
      destroy(loopPartitionPath(device, 2));
      expect(await runRenewal(createRenewalPorts([device], next))).toBe("renewed");
      expectToBoot(device, "B", next);
      expect(sectorsWrittenTo(device, 3, 4, 5, 6)).toEqual(before);

      destroy(loopPartitionPath(device, 6), 512);
      expect(await runRenewal(createRenewalPorts([device], next))).toBe("renewed");
      expectToBoot(device, "A", next);
    },
    LIMIT_MS,
  );

  test(
    "is refused with the reason, and writes no sector",
    async () => {
      const [device, other] = [node(), attachBlankInstallDisk()];
      await installBootstrappedNode(other);
      const refusal = async (from: BootMediaRelease, name = "LOOP", devices = [device]): Promise<string> => {
        const before = devices.map(readSectorsWritten);
        const outcome = await runRenewal(createRenewalPorts(devices, from), name);
        expect(devices.map(readSectorsWritten)).toEqual(before);
        expect(outcome).toStartWith("cannot renew the installation; nothing was written: ");
        return outcome;
      };
      expect(await refusal(next, "", [device, other])).toMatch(
        /no installation was specified\n.*serial LOOP,.*\n.*serial LOOP2,/,
      );
      expect(await refusal(next, "")).toContain("no installation was specified");
      expect(await refusal(next, device.path)).toContain("matches no installation");
      expect(await refusal(next, "LOOP", [device, node()])).toContain("have the same partition UUIDs");
      expect(await refusal({ ...next, image: { ...next.image, rootBytes: 8 * MIB + 1 } })).toMatch(
        /slot B on .* is too small: it has 8388608 bytes, but 8388609 are required/,
      );
      expect(await refusal({ ...next, version: "0.0.9" })).toContain(
        "0.0.9 is older than the node's current release, 0.1.0",
      );
      expect(await refusal({ ...next, k0sVersion: k0sAhead(-1) })).toContain(
        `the data of node1 that k0s ${k0s} has written`,
      );
      expect(await refusal({ ...next, k0sVersion: k0sAhead(2) })).toContain("more than one minor version ahead");

      const offers = await listRenewableInstallations(createRenewalPorts([device], next));
      const plan = offers.ok ? offers.value[0]?.plan : undefined;
      const agreed = plan?.ok === true ? plan.value.summary : [];
      expect(agreed.join("\n")).toMatch(/^node: node1, .*\ndisk: .*serial LOOP.*\nfrom: 0\.1\.0 .*\nto: 0\.2\.0 /);
      const swapped = await renewInstalledOs(
        createRenewalPorts([device], { ...next, version: "0.2.1" }),
        "LOOP",
        agreed,
      );
      expect(swapped).toMatchObject({ ok: false, error: { code: "changed" } });

      const upgraded = { good: "B", slots: { B: { version: "0.1.0", k0sVersion: k0sAhead(1) } } };
      withStatePartition(device, (directory) =>
        withStateDatabase(directory, ({ meta }) => meta.set("releases", JSON.stringify(upgraded))),
      );
      expect(await refusal(next)).toContain(`the data of node1 that k0s ${k0sAhead(1)} has written`);

      withStatePartition(device, (directory) => writeFileSync(join(directory, "corium.db"), "rubble"));
      expect(await refusal(next)).toMatch(
        /failed to read the node's release and document from the state partition \S+: the node's database is corrupt/,
      );
    },
    LIMIT_MS,
  );

  test(
    "sees a document that exists only in the filesystem journal after a power loss, and does not replay the journal",
    async () => {
      const running = node();
      const cut = withStatePartition(running, (directory) =>
        withStateDatabase(directory, (state) => {
          const baseline = state.baseline.get();
          if (baseline === undefined) throw new Error("no baseline");
          const text = "role: single\nofALaterRelease: true\n";
          const document = state.documents.add({ text, origin: "apply", atMs: 1, requester: { kind: "local" } });
          state.baseline.set({ ...baseline, document });
          return copyDisk(running);
        }),
      );
      const device = node(cut);
      expect(runOrThrow("dumpe2fs", "-h", loopPartitionPath(device, 7))).toContain("needs_recovery");
      const before = readSectorsWritten(device);
      expect(await runRenewal(createRenewalPorts([device], next))).toMatch(
        /the document of node node1 is not valid for release \S+\n.*ofALaterRelease/,
      );
      expect(readSectorsWritten(device)).toBe(before);
    },
    LIMIT_MS,
  );

  test(
    "of a mirror assembles one slot's arrays without the stale disk, and writes nothing to that disk",
    async () => {
      const [current, stale] = [attachBlankInstallDisk(), attachBlankInstallDisk()];
      await installBootstrappedNode(current, stale);
      const id = readBootEnvFromEsp(loopPartitionPath(current, 2))?.id ?? "";
      writeMirrorSuperblocks(current, id, 0, 20);
      writeMirrorSuperblocks(stale, id, 1, 10);
      simulateReboot([current, stale]);
      const { host } = createLoopHost([current, stale]);
      const mdadmCalls: string[] = [];
      const exec: typeof host.exec = (request) => {
        const { argv } = request;
        if (argv[0] !== "mdadm") return host.exec(request);
        if (argv[1] === "--examine") return createRealHost().exec(request);
        mdadmCalls.push(
          argv[1] === "--assemble" ? `${argv[2]} of ${argv.filter((each) => /partuuid/.test(each)).length}` : "stop",
        );
        return host.exec({ ...request, argv: argv.filter((each) => each !== "--run") });
      };
      const before = [readSectorsWritten(stale), ...sectorsWrittenTo(current, 3, 5, 7, 8)];
      expect(await runRenewal(createRenewalPorts([current, stale], next, { ...host, exec }), "LOOP2")).toBe("renewed");
      expect(mdadmCalls).toEqual(["/dev/md/corium-boot-b of 1", "/dev/md/corium-root-b of 1", "stop", "stop"]);
      expectToBoot(current, "B", next);
      expect([readSectorsWritten(stale), ...sectorsWrittenTo(current, 3, 5, 7, 8)]).toEqual(before);
    },
    LIMIT_MS,
  );

  test(
    "resumes after being killed following any program that writes",
    async () => {
      const writing: number[] = [];
      const counted = node();
      const { host, calls } = createLoopHost([counted]);
      const exec: typeof host.exec = (request) => {
        if (/^(dd|mkfs|cp)/.test(request.argv[0] ?? "")) writing.push(calls() + 1);
        return host.exec(request);
      };
      expect(await runRenewal(createRenewalPorts([counted], next, { ...host, exec }))).toBe("renewed");
      expect(writing.length).toBeGreaterThan(5);
      for (const dieAt of writing) {
        const device = node();
        await expect(
          renewInstalledOs(createRenewalPorts([device], next, createLoopHost([device], dieAt).host), "LOOP"),
        ).rejects.toThrow(SimulatedPowerLoss);
        simulateReboot([device]);
        expect([dieAt, await runRenewal(createRenewalPorts([device], next))]).toEqual([dieAt, "renewed"]);
        expect(expectToBoot(device, "B", next)).toBe("console=ttyS0");
      }
    },
    LIMIT_MS,
  );
});

describe.skipIf((reason ?? writeLogSkipReason()) !== undefined)(
  "a renewal that loses power [needs root, loop devices, qemu-storage-daemon, /dev/fuse]",
  () => {
    test(
      "leaves either the old or the new system after any write, and always a complete BIOS core image",
      async () => {
        const device = await attachLoggedLoopDevice(INSTALL_DISK_SIZE_MIB);
        const mark = Buffer.from("the renewal begins");
        try {
          await installBootstrappedNode(device);
          // Write a marker into the gap between the partition table and the first partition.
          writeFileSync(join(next.image.directory, "mark"), mark);
          runOrThrow(
            "dd",
            `if=${next.image.directory}/mark`,
            `of=${device.path}`,
            "bs=4096",
            "seek=100",
            "conv=notrunc,fsync",
          );
          expect(await runRenewal(createRenewalPorts([device], next))).toBe("renewed");
        } finally {
          device.detach();
        }
        await Bun.sleep(1_000);
        const log = readWriteLog(device.log);
        device.drop();
        const begin = log.entries.findIndex(({ data }) => Buffer.from(data).includes(mark)) + 1;
        const whole = new ReplayedImage(log);
        whole.finish();
        const finished = readFinishedInstallDisk(whole.view(0, INSTALL_DISK_SIZE_MIB * MIB));
        const esp = join(createScratchDirectory(), "esp.raw");

        const outcomes = (ignoredFlushes: number): Set<string> => {
          const image = new ReplayedImage(log);
          const found = new Set<string>();
          for (let at = begin + ignoredFlushes * 4; at <= log.entries.length; at += 1) {
            image.cutAt({ at, seed: at, ignoredFlushes });
            const disk = image.view(0, INSTALL_DISK_SIZE_MIB * MIB);
            const part = (number: number, view = disk) => {
              const { startBytes = 0, sizeBytes = 0 } = finished.partitions[number - 1] ?? {};
              return view.part(startBytes, sizeBytes);
            };
            const areFinal = (...numbers: readonly number[]): boolean =>
              numbers.every((number) => part(number).fingerprint() === part(number, finished.view).fingerprint());
            if (
              ![fakeBootFilesDirectory, next.image.directory].some((directory) =>
                biosBootsCoreImage(disk.read, directory),
              )
            )
              found.add("no core");
            if (ignoredFlushes === 0 && !areFinal(3, 5, 7, 8)) found.add("the old system was touched");
            // A torn FAT proves nothing, because the rig writes it with mtools, in an order that no kernel would use.
            const good = readBootEnvFromEsp(part(2).extract(esp))?.good;
            if (good !== undefined) found.add(good === "A" ? "old" : areFinal(4, 6) ? "new" : "half of the new one");
          }
          return found;
        };
        expect(outcomes(0)).toEqual(new Set(["old", "new"]));
        // As a control, the check must catch a disk that ignores flushes.
        expect([...outcomes(12)].filter((each) => each !== "old" && each !== "new")).not.toEqual([]);
      },
      LIMIT_MS,
    );
  },
);
