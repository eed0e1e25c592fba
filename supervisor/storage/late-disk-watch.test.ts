import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import type { DiskIdentity, OwnedStorage } from "../../lib/core/disk.ts";
import { cryptsetupUnitName } from "../../luks/argv.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { RAID_ASSEMBLY_UNIT } from "../node/storage/array-stopped.ts";
import { SYSTEMD_GIVES_UP_MS, createLateDiskWatcher } from "./late-disk-watch.ts";

const FILESYSTEM = "/dev/disk/by-uuid/fs";
const K0S_UNITS = ["start var-lib-k0s.mount", "start k0scontroller.service"];
const RETRY = [`restart ${RAID_ASSEMBLY_UNIT}`];
const identity = (serial: string): DiskIdentity => ({ serial, sizeBytes: 2 ** 30 });

/** Boots a node whose one storage entry, for /var/lib/k0s, is on disks that are not there. */
function boot(kind: OwnedStorage["kind"], fields: string, serials = "A") {
  const section = kind === "disk" ? "disks" : kind;
  const text = `role: single\n${section}: [{name: data, ${fields}, mountPoint: /var/lib/k0s}]\n`;
  const { document } = parseDocument(text, { nowMs: 0 });
  const units = ["var-lib-k0s.mount", "k0scontroller.service", cryptsetupUnitName("data")].map((name) => [name, {}]);
  const host = fakeHost({ units: { ...Object.fromEntries(units), [RAID_ASSEMBLY_UNIT]: { activeState: "failed" } } });
  const state = createInMemoryState();
  state.owned.put({ kind, name: "data", uuid: "own", filesystemUuid: "fs", disks: serials.split(" ").map(identity) });
  const present = new Map([["sda", identity("SYSTEM")]]);
  const watcher = createLateDiskWatcher({
    host,
    state,
    memoryPath: "/run/corium/late-disks.json",
    emit: () => undefined,
    identities: async () => present,
    document: () => document,
  });
  /** Polls after these disks and devices have appeared, and returns the units that were started. */
  const poll = async (...appeared: readonly string[]): Promise<readonly string[]> => {
    for (const each of appeared)
      if (each.startsWith("/")) host.put(each, "");
      else present.set(each, identity(each));
    const before = host.calls.length;
    await watcher.round();
    return host.calls.slice(before).flatMap((call) => /^systemd\.((re)?start .*)/.exec(call)?.[1] ?? []);
  };
  const timeOut = async () => {
    await host.clock.sleep(SYSTEMD_GIVES_UP_MS);
    return poll();
  };
  return {
    host,
    state,
    poll,
    timeOut,
    problems: () => asChecksWithFixes(watcher.healthProblems()).map(({ message }) => message),
  };
}

const bootPlain = () => boot("disk", "device: {serial: A}");

test("names a missing disk, and starts its mount and k0s once when it appears", async () => {
  const node = bootPlain();
  expect(await node.timeOut()).toEqual([]);
  expect(node.problems()).toEqual([
    "waiting for no model, serial A, 1 GiB; check its cables and its power; the node uses it once it appears",
  ]);
  expect(await node.poll("A", FILESYSTEM)).toEqual(K0S_UNITS);
  expect([await node.poll(), node.problems()]).toEqual([[], []]);
  expect(node.state.events.last().map(({ message }) => message)).toEqual([
    "data disk data appeared late and is being started",
  ]);
});

test("leaves a disk that comes in time to systemd, also if it disappears and returns", async () => {
  const node = bootPlain();
  expect([await node.poll(), await node.poll("A", FILESYSTEM)]).toEqual([[], []]);
  node.host.drop(FILESYSTEM);
  expect([await node.timeOut(), await node.poll(FILESYSTEM)]).toEqual([[], []]);
});

test("starts nothing during a reset", async () => {
  const node = bootPlain();
  await node.timeOut();
  node.state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 1 });
  expect(await node.poll("A", FILESYSTEM)).toEqual([]);
});

test("opens a late volume, and then mounts it", async () => {
  const node = boot("luks", "device: {serial: A}, unlock: tpm2");
  await node.timeOut();
  expect(await node.poll("A", "/dev/disk/by-uuid/own")).toEqual([`start ${cryptsetupUnitName("data")}`]);
  expect(await node.poll(FILESYSTEM)).toEqual(K0S_UNITS);
});

test("assembles an array once a member appears, and then mounts it", async () => {
  const node = boot("raid", "level: 1, devices: [{serial: A}, {serial: B}]", "A B");
  expect(await node.timeOut()).toEqual([]);
  expect([await node.poll("STRANGER"), await node.poll("A"), await node.poll()]).toEqual([[], RETRY, []]);
  expect(await node.poll(arrayDevicePath("own"), FILESYSTEM)).toEqual(K0S_UNITS);
  // The array watch adds the second member.
  expect([await node.poll("B"), node.problems()]).toEqual([[], []]);
});

test("tries an incomplete parity array again only when it gains a member", async () => {
  const node = boot("raid", "level: 5, devices: [{serial: A}, {serial: B}, {serial: C}]", "A B C");
  expect([await node.poll("A", "B"), await node.poll("C")]).toEqual([[], RETRY]);
});
