import { expect, test } from "bun:test";
import type { StableSignature } from "../../lib/core/disk.ts";
import type { StepIntent } from "../../state/model.ts";
import { type ConfirmedDisksInput, lintConfirmedDisks } from "./confirmed-lint.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

const identity = { wwn: "0x5", serial: "A", sizeBytes: 1 };
const table = { type: "gpt", uuid: "11111111-0000-4000-8000-000000000000" };
const old = { type: "ext4", uuid: "22222222-0000-4000-8000-000000000000" };
const fresh = { type: "ext4", uuid: "33333333-0000-4000-8000-000000000000" };

const disk = (signatures: readonly StableSignature[], effect: FirstBootDisk["effect"] = "erased"): FirstBootDisk => ({
  device: "/dev/sdb",
  description: "",
  sizeBytes: 1,
  use: "",
  content: "",
  field: "disks[0].device",
  effect,
  snapshot: { identity, signatures },
});
const started = (kind: string, more: object = {}): StepIntent => ({
  stepId: kind,
  step: { kind, id: kind, title: "", ...more },
  disks: [identity],
  openedAtMs: 1,
});
const wiped = { ...started("disk:wipe"), closedAtMs: 2 };
const isAccepted = (confirmed: FirstBootDisk, found: FirstBootDisk, more: Partial<ConfirmedDisksInput> = {}): boolean =>
  lintConfirmedDisks([found], { confirmed: [confirmed], intents: [], owned: [], hasWipeOwnConsent: false, ...more })
    .length === 0;

test.each<[string, StepIntent, StableSignature[]]>([
  ["half a wipe", started("disk:wipe"), [table, { type: "PMBR" }]],
  ["a finished wipe", wiped, []],
  ["half a filesystem", started("disk:filesystem", fresh), [fresh]],
  ["half an installation", started("install:partition"), [fresh]],
])("%s is a difference unless the journal explains it", (_, intent, found) => {
  expect(isAccepted(disk([table, old]), disk(found), { intents: [intent] })).toBe(true);
  const elsewhere = { ...intent, disks: [{ serial: "B", sizeBytes: 1 }] };
  expect(isAccepted(disk([table, old]), disk(found), { intents: [elsewhere] })).toBe(false);
});

test("a journaled wipe does not excuse data that someone else wrote later", () => {
  expect(isAccepted(disk([old]), disk([fresh]), { intents: [started("disk:wipe")] })).toBe(false);
  expect(isAccepted(disk([old]), disk([{ type: "ceph_bluestore" }]), { intents: [wiped] })).toBe(false);
});

test("a workload may write to a raw disk that the node owns", () => {
  const owned = [{ kind: "disk", name: "raw", uuid: "", disks: [identity] }] as const;
  expect(isAccepted(disk([], "blank"), disk([fresh], "reused"), { owned })).toBe(true);
});

test("a disk that the plan kept is erased only with --wipe-own", () => {
  expect(isAccepted(disk([old], "reused"), disk([old]))).toBe(false);
  expect(isAccepted(disk([old], "reused"), disk([old]), { hasWipeOwnConsent: true })).toBe(true);
});

test("a disk with the same WWN and another serial number is another disk", () => {
  const other = { ...disk([]), snapshot: { identity: { ...identity, serial: "B" }, signatures: [] } };
  expect(isAccepted(disk([]), other)).toBe(false);
});
