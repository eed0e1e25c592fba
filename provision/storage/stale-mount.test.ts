/**
 * Tests the removal of mounts that a previous document created, when the document is corrected before the first boot
 * completes.
 */
import { describe, expect, test } from "bun:test";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import type { DiskMountStep } from "../../disks/model.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { StepContext } from "../../lib/core/step.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeDiskSpec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import type { FakeHost } from "../../test/support/fake-host.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { MachineDied } from "../../test/support/fake-call.ts";
import { planMountStep, parseInstalledMountUnit } from "../../render/mount-plan.ts";
import type { StoragePlan } from "./plan.ts";
import { planStorage } from "./plan.ts";
import { readInstalledMountUnits } from "./run-steps.ts";
import type { StoragePlanInput } from "./entry-plan.ts";
import { unwrap } from "../../test/support/unwrap.ts";

const uuid = "0e9554b0-c265-4354-9dd2-04caa654d74e";
const mountOf = (point: string): DiskMountStep =>
  planMountStep({ id: "mount:plain", name: "plain", point, uuid, filesystem: "ext4", role: "single" });
const writtenAt = (point: string) => ({ unit: mountOf(point).unit, point, uuid, filesystem: "ext4" as const });

/** Returns an inventory in which disk A has its filesystem mounted at `point`. */
function mountedAt(point: string): DiskInventory {
  const blank = getRecordedInventory("blank-pair");
  const withMountedFilesystem = (disk: Disk): Disk => ({
    ...disk,
    signatures: [{ type: "ext4", device: disk.path, where: "the whole disk at 0x438", uuid, label: "corium-plain" }],
    users: [{ kind: "mount", name: point, isBusy: true }],
  });
  return {
    ...blank,
    disks: blank.disks.map((disk) => (disk.identity.serial === "A" ? withMountedFilesystem(disk) : disk)),
  };
}

const plan = (
  document: StoragePlanInput["document"],
  point: string,
  more: Partial<StoragePlanInput> = {},
): StoragePlan =>
  planStorage({
    document,
    inventory: mountedAt(point),
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
    written: [writtenAt(point)],
    ...more,
  });
const ids = ({ steps }: StoragePlan): string[] => steps.map(({ id }) => id);
const codes = ({ findings }: StoragePlan): string[] =>
  findings.flatMap(({ severity, code, path }) => (severity === "error" ? [`${code} ${path}`] : []));

describe("planning stale mounts", () => {
  test("unmounts the old path if the mount point was changed", () => {
    const moved = plan(makeStorageDocument({ disks: [makeDiskSpec({ mountPoint: "/srv/new" })] }), "/srv/old");
    expect(ids(moved)).toEqual(["unmount:srv-old", "mount:plain"]);
    expect(ids(plan(makeStorageDocument({ disks: [makeDiskSpec({ mountPoint: "/srv/old" })] }), "/srv/old"))).toEqual([
      "mount:plain",
    ]);
  });

  test("unmounts the old filesystem first if the disk was changed", () => {
    const other = makeStorageDocument({ disks: [makeDiskSpec({ device: { serial: "B" }, mountPoint: "/srv/old" })] });
    expect(ids(plan(other, "/srv/old"))).toEqual(["unmount:srv-old", "disk:plain:filesystem", "mount:plain"]);
  });

  test("can wipe a disk that only an earlier document's mount keeps busy", () => {
    const again = makeStorageDocument({ disks: [makeDiskSpec({ mountPoint: "/srv/old", wipe: true })] });
    const recreated = plan(again, "/srv/old", {
      ownLossSinceMs: 5,
      owned: [{ kind: "disk", name: "plain", uuid, disks: [{ ...mountedAt("").disks[1]?.identity, sizeBytes: 1 }] }],
    });
    expect(codes(recreated)).toEqual([]);
    expect(ids(recreated)).toEqual(["unmount:srv-old", "disk:plain:wipe", "disk:plain:filesystem", "mount:plain"]);
    // A mount that no document created is never removed.
    expect(codes(plan(again, "/srv/old", { ownLossSinceMs: 5, written: [] }))).toEqual(["in-use disks[0].device"]);
  });

  test("unmounts inner mounts before outer ones", () => {
    const written = [writtenAt("/srv/a"), writtenAt("/srv/a/b")];
    expect(ids(plan(makeStorageDocument({}), "/srv/a", { written }))).toEqual(["unmount:srv-a-b", "unmount:srv-a"]);
  });

  test("refuses to remove a mount that k0s has already started on", () => {
    const without = makeStorageDocument({});
    expect(ids(plan(without, "/var/lib/k0s"))).toEqual(["unmount:var-lib-k0s"]);
    expect(codes(plan(without, "/var/lib/k0s", { hasK0sRecord: true }))).toEqual(["k0s-mount "]);
    expect(codes(plan(without, "/srv/old", { hasK0sRecord: true }))).toEqual([]);
  });
});

describe("the unmount step", () => {
  const context = (host: FakeHost): StepContext => ({ host, secrets: new Map(), report: () => {} });
  const step = mountOf("/var/lib/k0s/my data");

  /** Creates a host as the mount step leaves it. Stopping the unit unmounts the filesystem unless it is busy. */
  function mounted(isBusy = false, chattrCalls: string[] = []): FakeHost {
    let isMounted = true;
    // These are the persistent copies, to check that removed files stay removed after a reboot.
    const kept = (path: string): string => path.replace("/etc/", "/var/lib/corium/etc/");
    const host = fakeHost({
      files: {
        ...Object.fromEntries(step.files.map(({ path, content }) => [kept(path), content])),
        [kept(step.wantsLink)]: "",
        "/etc/systemd/system/stranger.mount": "[Mount]\nWhat=/dev/disk/by-uuid/x\nWhere=/srv/stranger\n",
      },
      programs: {
        chattr: ({ argv }) => {
          chattrCalls.push(argv.slice(1).join(" "));
          return "";
        },
        findmnt: () =>
          JSON.stringify({ filesystems: isMounted ? [{ target: step.point, source: "/dev/vdb", uuid }] : [] }),
      },
      units: { [step.unit]: { onStop: () => void (isMounted = isBusy), activeState: "active" } },
    });
    host.boot();
    return host;
  }

  async function planned(host: FakeHost) {
    const units = await readInstalledMountUnits(host);
    if (!units.ok) throw new Error(units.error.message);
    const written = units.value;
    return planStorage({
      document: makeStorageDocument({}),
      inventory: getRecordedInventory("blank-pair"),
      owned: [],
      intents: [],
      uuid: createSequentialUuidGenerator(),
      written,
    }).steps;
  }

  async function executeUnmounts(host: FakeHost): Promise<void> {
    for (const each of await planned(host)) {
      if (each.kind !== "disk:unmount") throw new Error(`${each.id} was not to be planned`);
      const executor = diskStepExecutors["disk:unmount"];
      if (unwrap(await executor.check(each, context(host))) === "done") continue;
      unwrap(await executor.run(each, context(host)));
      expect(unwrap(await executor.check(each, context(host)))).toBe("done");
    }
  }

  test("removes the unit, link and drop-in, and leaves other units alone", async () => {
    const host = mounted();
    const [text] = step.files.map(({ content }) => content);
    expect(parseInstalledMountUnit(step.unit, text ?? "")).toEqual(writtenAt("/var/lib/k0s/my data"));
    await executeUnmounts(host);
    expect(host.paths("/etc/systemd/system")).toEqual(["/etc/systemd/system/stranger.mount"]);
    expect(await planned(host)).toEqual([]);
  });

  test("finishes the removal after a power loss at any call", async () => {
    for (let call = 1; ; call += 1) {
      const chattrCalls: string[] = [];
      const host = mounted(false, chattrCalls);
      host.dieAt(call);
      let died = false;
      try {
        await executeUnmounts(host);
      } catch (thrown) {
        if (!(thrown instanceof MachineDied)) throw thrown;
        died = true;
      }
      if (!died) break;
      host.crash();
      await executeUnmounts(host);
      expect(host.paths("/etc/systemd/system")).toEqual(["/etc/systemd/system/stranger.mount"]);
      // The immutable flag must be cleared before the unit is removed, because afterwards nothing refers to the
      // directory.
      expect(chattrCalls).toContain(`-i ${step.point}`);
    }
  });

  test("leaves a busy mount intact and reports it", async () => {
    const host = mounted(true);
    const before = host.paths("/etc/systemd/system");
    const [first] = await planned(host);
    if (first?.kind !== "disk:unmount") throw new Error("nothing was planned");
    expect(await diskStepExecutors["disk:unmount"].run(first, context(host))).toMatchObject({
      ok: false,
      error: { code: "mount-busy", message: "failed to unmount /var/lib/k0s/my data" },
    });
    expect(host.paths("/etc/systemd/system")).toEqual(before);
  });
});
