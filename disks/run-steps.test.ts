import { describe, expect, test } from "bun:test";
import { ok } from "../lib/core/result.ts";
import type { StepContext } from "../lib/core/step.ts";
import { planMountStep } from "../render/mount-plan.ts";
import type { FakeHost } from "../test/support/fake-host.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import type { DiskWipeStep } from "./model.ts";
import { verifyDeviceIdentities, diskStepExecutors } from "./run-steps.ts";
import { unwrap } from "../test/support/unwrap.ts";

const context = (host: FakeHost): StepContext => ({ host, secrets: new Map(), report: () => {} });
const executedCommands = (host: FakeHost): string[] =>
  host.calls.filter((call) => call.startsWith("exec ")).map((call) => call.slice(5));

const blockNode = (path: string, more: object = {}): object => ({
  path,
  kname: path.replace("/dev/", ""),
  type: "disk",
  size: 1000,
  mountpoints: [null],
  ...more,
});

describe("disk:wipe", () => {
  const step: DiskWipeStep = {
    kind: "disk:wipe",
    id: "raid:data:wipe:0",
    title: "wipe",
    device: { path: "/dev/sda", identity: { serial: "A", sizeBytes: 1000 } },
    destroys: [],
  };

  /**
   * Creates a host where sda1 holds md0, which holds vg0-root, mounted at `point` if given. Stopping a holder removes
   * it from sysfs.
   */
  function machine(point: string | null = null): FakeHost {
    const signatures = new Map([
      ["/dev/sda", "gpt"],
      ["/dev/sda1", "linux_raid_member"],
    ]);
    const host = fakeHost({
      files: {
        "/sys/class/block/sda1/holders/md0": "",
        "/sys/class/block/md0/holders/dm-0": "",
        "/sys/class/block/md0/md/array_state": "clean",
        "/sys/class/block/dm-0/dm/name": "vg0-root\n",
      },
      programs: {
        udevadm: () => "",
        sync: () => "",
        blkid: () => ({ exitCode: 2 }),
        wipefs: ({ argv }, fake) => {
          const path = argv.at(-1) ?? "";
          if (argv[1] === "-J") {
            const type = signatures.get(path);
            return type === undefined ? "" : JSON.stringify({ signatures: [{ type }] });
          }
          if (path === "/dev/sda1" && fake.node("/sys/class/block/sda1/holders/md0") !== undefined)
            return {
              exitCode: 1,
              stderr: "wipefs: error: /dev/sda1: probing initialization failed: Device or resource busy",
            };
          signatures.delete(path);
          return "";
        },
        mdadm: ({ argv }, fake) => {
          if (argv[1] !== "--stop") return "";
          if (fake.node("/sys/class/block/md0/holders/dm-0") !== undefined)
            return { exitCode: 1, stderr: "mdadm: Cannot get exclusive access" };
          for (const path of ["sda1/holders/md0", "md0/md/array_state"]) fake.drop(`/sys/class/block/${path}`);
          return "";
        },
        dmsetup: (_request, fake) => {
          for (const path of ["md0/holders/dm-0", "dm-0/dm/name"]) fake.drop(`/sys/class/block/${path}`);
          return "";
        },
        lsblk: (_request, fake) => {
          const isUp = (path: string): boolean => fake.node(`/sys/class/block/${path}`) !== undefined;
          const mapping = { ...blockNode("/dev/mapper/vg0-root"), kname: "dm-0", type: "lvm", mountpoints: [point] };
          const array = blockNode("/dev/md0", { type: "raid1", children: isUp("md0/holders/dm-0") ? [mapping] : [] });
          const part = blockNode("/dev/sda1", {
            type: "part",
            partn: 1,
            children: isUp("sda1/holders/md0") ? [array] : [],
          });
          return JSON.stringify({
            blockdevices: [blockNode("/dev/sda", { serial: "A", children: signatures.has("/dev/sda") ? [part] : [] })],
          });
        },
      },
    });
    return host;
  }

  test("removes the volume, array, partition and disk signatures from the top down", async () => {
    const host = machine();
    const { "disk:wipe": executor } = diskStepExecutors;
    expect(unwrap(await executor.check(step, context(host)))).toBe("todo");
    unwrap(await executor.run(step, context(host)));
    expect(executedCommands(host).filter((call) => /^(dmsetup|mdadm|wipefs --lock)/.test(call))).toEqual([
      "dmsetup remove --retry vg0-root",
      "mdadm --stop /dev/md0",
      "mdadm --zero-superblock /dev/sda1",
      "wipefs --lock=yes -a /dev/sda1",
      "wipefs --lock=yes -a /dev/sda",
    ]);
    expect(unwrap(await executor.check(step, context(host)))).toBe("done");
  });

  test("touches nothing if a filesystem was mounted after planning", async () => {
    const host = machine("/mnt/x");
    const result = await diskStepExecutors["disk:wipe"].run(step, context(host));
    expect(result).toMatchObject({ ok: false, error: { code: "disk-busy" } });
    expect(executedCommands(host).filter((call) => /^(dmsetup|mdadm|wipefs --lock)/.test(call))).toEqual([]);
  });

  test("stops before any change if the path now leads to another disk or to none", async () => {
    const host = machine();
    const other = { path: "/dev/sda", identity: { serial: "B", sizeBytes: 1000 } };
    expect(await diskStepExecutors["disk:wipe"].run({ ...step, device: other }, context(host))).toMatchObject({
      ok: false,
      error: { code: "disk-changed" },
    });
    expect(
      await verifyDeviceIdentities(host, [{ path: "/dev/sdz", identity: { serial: "A", sizeBytes: 1000 } }]),
    ).toMatchObject({
      ok: false,
      error: { code: "disk-gone" },
    });
    expect(executedCommands(host).filter((call) => /^(dmsetup|mdadm|wipefs)/.test(call))).toEqual([]);
  });
});

describe("disk:mount", () => {
  const uuid = "0e9554b0-c265-4354-9dd2-04caa654d74e";
  const order = { id: "mount:data", name: "data", uuid, filesystem: "ext4", role: "single" } as const;
  const { "disk:mount": executor } = diskStepExecutors;

  /** Creates a host where starting the unit mounts the filesystem. */
  function machine(point: string, unit: string): FakeHost {
    let mounted: string | undefined;
    return fakeHost({
      programs: {
        udevadm: () => "",
        chattr: () => "",
        findmnt: () =>
          JSON.stringify({
            filesystems: mounted === undefined ? [] : [{ target: mounted, source: "/dev/md127", uuid }],
          }),
      },
      units: { [unit]: { onStart: () => ok(void (mounted = point)) } },
    });
  }

  test("persists the mount, makes k0s wait for it, and changes nothing on a second run", async () => {
    const step = planMountStep({ ...order, point: "/var/lib/k0s" });
    const host = machine(step.point, step.unit);
    expect(unwrap(await executor.check(step, context(host)))).toBe("todo");
    unwrap(await executor.run(step, context(host)));
    expect(unwrap(await executor.check(step, context(host)))).toBe("done");
    expect(executedCommands(host)).not.toContain("chattr +i /var/lib/k0s");
    expect(host.paths("/var/lib/corium/etc").map((path) => path.slice("/var/lib/corium/etc".length))).toEqual([
      "/systemd/system/k0scontroller.service.d/50-corium-var-lib-k0s.conf",
      "/systemd/system/local-fs.target.wants/var-lib-k0s.mount",
      "/systemd/system/var-lib-k0s.mount",
    ]);
    const writes = (): number => host.calls.filter((call) => call.startsWith("files.write")).length;
    const before = writes();
    unwrap(await executor.run(step, context(host)));
    expect(writes()).toBe(before);
  });

  test("makes a mount point outside the k0s directories immutable", async () => {
    const step = planMountStep({ ...order, point: "/srv/data" });
    const host = machine(step.point, step.unit);
    unwrap(await executor.run(step, context(host)));
    expect(executedCommands(host)).toContain("chattr +i /srv/data");
  });

  test("refuses a non-empty mount point, because the mount would hide its files", async () => {
    const step = planMountStep({ ...order, point: "/srv/data" });
    const host = machine(step.point, step.unit);
    host.put("/srv/data/photos", "x");
    expect(await executor.run(step, context(host))).toMatchObject({ ok: false, error: { code: "point-not-empty" } });
    expect(host.calls.filter((call) => call.startsWith("systemd.start"))).toEqual([]);
  });

  test("refuses a mount point that cannot be listed", async () => {
    const step = planMountStep({ ...order, point: "/srv/data" });
    const host = machine(step.point, step.unit);
    Object.assign(host.files, { list: async () => ({ ok: false, error: { code: "EIO", message: "I/O error" } }) });
    expect(await executor.run(step, context(host))).toMatchObject({ error: { code: "EIO" } });
  });

  test("does not mount an array that could not be mapped", async () => {
    const step = { ...planMountStep({ ...order, point: "/srv/data" }), isOnArray: true };
    const host = machine(step.point, step.unit);
    host.programs.set("arrays", () => ({ exitCode: 1 }));
    expect(await executor.run(step, context(host))).toMatchObject({ error: { code: "array-mapping" } });
    expect(host.calls.filter((call) => call.startsWith("systemd.start"))).toEqual([]);
  });

  test("refuses an occupied mount point, and includes the journal when mounting fails", async () => {
    const step = planMountStep({ ...order, point: "/srv/data" });
    const taken = machine(step.point, step.unit);
    taken.programs.set("findmnt", () =>
      JSON.stringify({ filesystems: [{ target: "/srv/data", source: "/dev/sdx", uuid: "other" }] }),
    );
    expect(await executor.run(step, context(taken))).toMatchObject({ ok: false, error: { code: "point-taken" } });
    const broken = machine(step.point, step.unit);
    broken.unitTable.set(step.unit, {
      ...(broken.unitTable.get(step.unit) ?? {
        activeState: "",
        subState: "",
        loadState: "loaded",
        isEnabled: false,
        restarts: 0,
        result: "",
        mainPid: 0,
      }),
      journal: ["wrong fs type"],
      onStart: () => ({ ok: false, error: { code: "systemd", message: "it failed" } }),
    });
    expect(await executor.run(step, context(broken))).toMatchObject({
      ok: false,
      error: { code: "mount-failed", details: ["wrong fs type"] },
    });
  });
});
