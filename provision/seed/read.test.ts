import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { formatError } from "../../lib/core/app-error.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { type FakeMedium, fakeMediaHostFiles, fakeMediaPrograms } from "../../test/support/fake-media.ts";
import { createSeedReader } from "./read.ts";

const captured = readFileSync(join(import.meta.dir, "testdata/lsblk-json-b-O-stick-disc-virtio.txt"), "utf8");
const mountPoint = "/run/corium/seed/bootstrap";
const boot: BootFacts = { mode: "live", medium: { device: "/dev/sr0", mountPoint: "/run/corium/medium" } };

const usbDrive: FakeMedium = { filesystem: "vfat", label: "CORIUM", files: { "config.yaml": "role: single\n" } };
const unrelatedDrive: FakeMedium = { filesystem: "vfat", label: "HOLIDAY", files: { "config.yaml": "beach" } };
const disc: FakeMedium = { filesystem: "iso9660", label: "cidata", files: { USER_DATA: "#cloud-config\n" } };

function createMachine(media: Readonly<Record<string, FakeMedium>>, files: Readonly<Record<string, string>> = {}) {
  const plugged = new Map(Object.entries(media));
  let lsblk = captured;
  const host = fakeHost({
    files: { ...fakeMediaHostFiles, ...files },
    programs: fakeMediaPrograms(() => lsblk, plugged),
  });
  const read = createSeedReader(host, { boot, directory: mountPoint });
  const look = async () => {
    const reading = await read();
    if (!reading.ok) throw new Error(formatError(reading.error));
    return {
      notes: reading.value.notes,
      passed: reading.value.passed,
      files: reading.value.files.map(({ origin, isOurs, content }) => ({
        origin,
        isOurs,
        text: content.ok ? Buffer.from(content.value).toString() : formatError(content.error),
      })),
    };
  };
  return {
    host,
    read,
    look,
    plugged,
    setLsblk: (text: string) => void (lsblk = text),
    mounts: () => host.calls.filter((call) => call.startsWith("exec mount")),
    isMounted: () => host.text("/proc/self/mounts")?.includes(mountPoint) === true,
  };
}

describe("reading seed media", () => {
  test("mounts each one read-only and unmounts it again", async () => {
    const fixture = createMachine({ "/dev/sdb1": usbDrive, "/dev/sr1": disc });
    expect((await fixture.look()).files).toEqual([
      { origin: "config.yaml on /dev/sdb1 (CORIUM)", isOurs: true, text: "role: single\n" },
      { origin: "user-data on /dev/sr1 (CIDATA)", isOurs: false, text: "#cloud-config\n" },
    ]);
    expect(fixture.mounts()).toEqual([
      `exec mount -t vfat -o ro,nosuid,nodev,noexec /dev/sdb1 ${mountPoint}`,
      `exec mount -t iso9660 -o ro,nosuid,nodev,noexec /dev/sr1 ${mountPoint}`,
    ]);
    expect(fixture.isMounted()).toBe(false);
    expect(fixture.host.node(mountPoint)?.mode).toBe(0o700);
  });

  test("ignores a fixed disk with a seed label and logs why", async () => {
    const fixture = createMachine({ "/dev/sdb1": unrelatedDrive, "/dev/vda": { ...disc, label: "CIDATA" } });
    const { files, notes } = await fixture.look();
    expect(files).toEqual([]);
    expect(fixture.mounts()).toEqual([]);
    expect(notes.join()).toContain(
      "/dev/vda is labeled CIDATA but is ignored, because seeds are read only from removable media",
    );
  });

  test("reads the settings of a NoCloud seed even without user-data, and reports the files that it ignores", async () => {
    const fixture = createMachine({
      "/dev/sdb1": { ...usbDrive, files: { ...usbDrive.files, "network-config": "a", "vendor-data": "" } },
      "/dev/sr1": { ...disc, files: { NETWORK_CONFIG: "b", "meta-data": "c", "vendor-data": "d" } },
    });
    const [networkConfig, metaData] = ["b", "c"].map((text) => new TextEncoder().encode(text));
    expect(await fixture.read()).toMatchObject({
      value: { noCloud: [{ device: "/dev/sr1", networkConfig, metaData }] },
    });
    expect((await fixture.look()).notes.filter((note) => note.includes(") is ignored"))).toEqual([
      "network-config on /dev/sdb1 (CORIUM) is ignored because it is read only from a seed labeled CIDATA; set addresses with links in the document",
      "vendor-data on /dev/sr1 (CIDATA) is ignored because Corium does not run cloud-init",
    ]);
  });

  test("reads the secrets beside a document and reports files that it skips", async () => {
    const files = {
      ...usbDrive.files,
      "secrets/vrrp": "harbour1\n",
      "secrets/._vrrp": "x",
      "secrets/my key": "x",
      "secrets/empty": "\n",
    };
    const fixture = createMachine({ "/dev/sdb1": { ...usbDrive, files } });
    const reading = await fixture.read();
    const [file] = reading.ok ? reading.value.files : [];
    expect([...(file?.secrets ?? [])].map(([name, secret]) => [name, secret.reveal()])).toEqual([
      ["vrrp", "harbour1\n"],
    ]);
    expect(JSON.stringify([file, fixture.host.calls])).not.toContain("harbour1");
    const { notes } = await fixture.look();
    expect(notes).toContain("/dev/sdb1 (CORIUM): ignoring secrets/my key: the file name is not a valid secret name");
    expect(notes).toContain("/dev/sdb1 (CORIUM): ignoring secrets/empty: the secret empty is empty");
    expect(notes.join()).not.toContain("._vrrp");
  });

  test("reports media that have a seed label but no seed file", async () => {
    const fixture = createMachine({
      "/dev/sdb1": unrelatedDrive,
      "/dev/sr1": { ...disc, files: { "meta-data": "x" } },
    });
    const { files, notes } = await fixture.look();
    expect(files).toEqual([]);
    expect(notes.join()).toContain("/dev/sr1 is labeled CIDATA, but has no user-data");
  });

  test("suggests renaming a config.yaml.txt, as Windows creates it", async () => {
    const { notes } = await createMachine({
      "/dev/sdb1": { ...usbDrive, files: { "config.yaml.txt": "role: single" } },
    }).look();
    expect(notes).toContain(
      "/dev/sdb1 is labeled CORIUM, but has no config.yaml (found 'config.yaml.txt': rename to config.yaml)",
    );
  });

  test("explains that a drive is ignored because its label is only in the boot sector, wrong or missing", async () => {
    const reasonsFor = async (medium: Partial<FakeMedium>) =>
      (await createMachine({ "/dev/sdb1": { ...usbDrive, ...medium }, "/dev/sr1": { ...disc, label: "X" } }).look())
        .passed;
    expect(await reasonsFor({ label: "", bootSectorLabel: "CORIUM" })).toEqual([
      "/dev/sdb1 has the label CORIUM only in its boot sector, which is ignored: relabel the filesystem",
      "/dev/sr1 is labeled 'X', not CORIUM or CIDATA",
    ]);
    expect((await reasonsFor({ label: "KINGSTON" }))?.[0]).toBe(
      "/dev/sdb1 is labeled 'KINGSTON', not CORIUM or CIDATA",
    );
    expect((await reasonsFor({ label: "" }))?.[0]).toBe("/dev/sdb1 has no label: expected CORIUM or CIDATA");
  });

  test.each(["mount", "find", "base64"] as const)(
    "names media that hang or are damaged during %s in an error, and leaves nothing mounted",
    async (program) => {
      for (const fault of [{ hangs: program }, { damagedFor: program }]) {
        const fixture = createMachine({ "/dev/sdb1": { ...usbDrive, ...fault }, "/dev/sr1": disc });
        const { files } = await fixture.look();
        expect(files[0]?.text).toMatch(/failed to (mount|list|read) \/dev\/sdb1: /);
        expect(files[0]?.text).toMatch("hangs" in fault ? /timed out/ : /Input\/output error/);
        // The other media are still read, so the caller sees all results at once.
        expect(files[1]?.text).toBe("#cloud-config\n");
        expect(fixture.isMounted()).toBe(false);
      }
    },
  );

  test("detaches media lazily if they cannot be unmounted", async () => {
    const fixture = createMachine({ "/dev/sdb1": { ...usbDrive, hangs: "umount" } });
    expect((await fixture.look()).files[0]?.text).toBe("role: single\n");
    expect(fixture.host.calls).toContain(`exec umount --lazy ${mountPoint}`);
    expect(fixture.isMounted()).toBe(false);
  });

  test("falls back to udev's label for media that cannot be probed", async () => {
    const fixture = createMachine({
      "/dev/sdb1": { ...usbDrive, hangs: "blkid" },
      "/dev/sdb": { ...usbDrive, label: "X", hangs: "blkid" },
    });
    const { files, notes } = await fixture.look();
    expect(files.map(({ origin }) => origin)).toEqual(["config.yaml on /dev/sdb1 (CORIUM)"]);
    expect(notes.join()).toContain("failed to check /dev/sdb for a seed: timed out");
  });

  test("reports an error for media that udev has read but that are now unreadable", async () => {
    const [file] = (await createMachine({}).look()).files;
    expect(file?.text).toContain("failed to mount /dev/sdb1");
  });

  test("reports an error for media with an unsupported filesystem", async () => {
    const [file] = (await createMachine({ "/dev/sdb1": { ...usbDrive, filesystem: "exfat" } }).look()).files;
    expect(file?.text).toContain("cannot read a seed from /dev/sdb1: found exfat instead of a supported filesystem");
    expect(file?.text).toContain("FAT, ISO 9660 or ext4");
  });

  test("reads media again only after a change, so that discs do not spin up on every poll", async () => {
    const fixture = createMachine({ "/dev/sdb1": usbDrive });
    const first = await fixture.look();
    expect(await fixture.look()).toEqual(first);
    expect(fixture.mounts()).toHaveLength(1);
    fixture.plugged.set("/dev/sdb1", { ...usbDrive, files: { "config.yaml": "role: worker\n" } });
    fixture.setLsblk(captured.replaceAll(/"disk-seq": *(\d+)/g, '"disk-seq": 1$1'));
    expect((await fixture.look()).files[0]?.text).toBe("role: worker\n");
  });

  test("does not mount twice for two concurrent readers", async () => {
    const fixture = createMachine({ "/dev/sdb1": usbDrive });
    const [a, b] = await Promise.all([fixture.look(), fixture.look()]);
    expect(a).toEqual(b);
    expect(fixture.mounts()).toHaveLength(1);
  });

  test("waits a limited time for a USB drive that is still initialising", async () => {
    const usb = { "/sys/bus/usb/drivers/usb-storage/2-1.4:1.0/x": "", "/sys/bus/usb/drivers/usb-storage/module/x": "" };
    const fixture = createMachine({ "/dev/sdb1": usbDrive }, usb);
    const startMs = fixture.host.clock.monotonicMs();
    expect((await fixture.look()).files).toHaveLength(1);
    expect(fixture.host.clock.monotonicMs() - startMs).toBe(10_000);
    const target = "../../devices/pci0000:00/usb2/2-1/2-1.4/2-1.4:1.0/host6/target6:0:0/6:0:0:0/block/sdb";
    fixture.host.put("/sys/class/block/sdb", "", { kind: "symlink", target });
    const againMs = fixture.host.clock.monotonicMs();
    await fixture.look();
    expect(fixture.host.clock.monotonicMs()).toBe(againMs);
  });

  test("fails if the devices cannot be listed", async () => {
    const host = fakeHost({
      files: fakeMediaHostFiles,
      programs: { lsblk: () => ({ exitCode: 1, stderr: "lsblk: failed" }) },
    });
    const reading = await createSeedReader(host, { boot, directory: mountPoint })();
    expect(reading).toMatchObject({ ok: false, error: { code: "lsblk" } });
  });
});
