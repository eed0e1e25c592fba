import { expect, test } from "bun:test";
import type { SystemMirror, MirrorDisk, MirrorMemberState } from "../../../boot/mirror/model.ts";
import { describeDisk } from "../../../disks/describe.ts";
import { MIRRORED_PARTITION_ROLES } from "../../../boot/uuids.ts";
import type { Disk } from "../../../lib/core/disk.ts";
import { blankMirrorDisk, TEST_INSTALLATION_ID, installedMirrorDisk } from "../../../test/support/mirror-disks.ts";
import type { SystemDiskReplaceRequestInput } from "./request.ts";
import { planSystemDiskReplaceRequest } from "./request.ts";

const mirrorDiskAt = (path: string, isInSync: boolean): MirrorDisk => ({
  path,
  partitions: new Map(),
  espPartUuid: "",
  sectorBytes: 512,
  isInSync,
  missingRoles: isInSync ? [] : MIRRORED_PARTITION_ROLES,
});
const mirror = (...states: readonly (readonly [string, MirrorMemberState])[]): SystemMirror => ({
  arrays: MIRRORED_PARTITION_ROLES.map((role) => ({
    role,
    path: `/dev/md-${role}`,
    isAutoReadOnly: false,
    members: states.map(([name, state]) => ({ kernelName: `${name}5`, state })),
  })),
  disks: states
    .filter(([, state]) => state !== "gone")
    .map(([name, state]) => mirrorDiskAt(`/dev/${name}`, state === "in-sync")),
});
const degradedMirror = mirror(["a", "in-sync"]);
const plan = (disks: readonly Disk[], more: Partial<SystemDiskReplaceRequestInput> = {}) =>
  planSystemDiskReplaceRequest({
    request: { array: "system", old: "b", new: "c", isWipeAllowed: false },
    id: 7,
    isResumed: false,
    installation: TEST_INSTALLATION_ID,
    mirror: degradedMirror,
    inventory: { disks, arrays: [], unknown: [] },
    owned: [],
    intents: [],
    ...more,
  });
const codes = (...args: Parameters<typeof plan>): string[] => plan(...args).findings.map(({ code }) => code);
const [a, b, c] = [installedMirrorDisk("a"), installedMirrorDisk("b"), blankMirrorDisk("c")];

test("replaces a missing disk, named by its serial alone, with a blank one", () => {
  const { steps, findings, replaced } = plan([a, c]);
  expect(findings).toEqual([]);
  expect(steps.map(({ id }) => id)).toEqual([
    "mirror:replace:7:partition",
    "mirror:replace:7:join",
    "mirror:replace:7:rebuild",
  ]);
  expect(steps.flatMap(({ destroys = [] }) => destroys)).toEqual([c.identity]);
  expect(replaced).toMatchObject({ array: "system", old: { serial: "b", sizeBytes: 0 }, new: c.identity });
});

test("replaces a failed disk that is still present without writing to it", () => {
  const { steps, findings } = plan([a, b, c], { mirror: mirror(["a", "in-sync"], ["b", "faulty"]) });
  expect(findings).toEqual([]);
  expect(steps.flatMap(({ destroys = [] }) => destroys)).toEqual([c.identity]);
});

test("refuses to replace the only complete disk, or a working disk of a healthy mirror", () => {
  const request = { array: "system", old: "a", new: "c", isWipeAllowed: true };
  expect(codes([a, c], { request })).toEqual(["last-copy"]);
  const both = mirror(["a", "in-sync"], ["b", "in-sync"]);
  expect(codes([a, b, c], { request, mirror: both })).toEqual(["still-working"]);
  expect(codes([a, b, c], { mirror: both })).toEqual(["still-working"]);
  expect(codes([a, c], { mirror: mirror(["a", "joining"]) })).toEqual(["array-lost"]);
});

test("requires the new disk to be present, outside the system and free of data", () => {
  const requestFor = (next: string, isWipeAllowed = false) => ({
    request: { array: "system", old: "b", new: next, isWipeAllowed },
  });
  expect(codes([a, c], requestFor("z"))).toEqual(["disk-not-found"]);
  expect(codes([a, c], requestFor("a", true))).toEqual(["disk-not-found"]);
  expect(codes([a, c], { request: { array: "system", old: "c", new: "c", isWipeAllowed: false } })).toEqual([
    "not-a-member",
  ]);
  const used = blankMirrorDisk("c", {
    signatures: [{ type: "ext4", device: "/dev/c", where: "the whole disk at 0x438" }],
  });
  expect(codes([a, used])).toEqual(["holds-data"]);
  expect(plan([a, used], requestFor("c", true)).steps[0]).toMatchObject({ id: "mirror:replace:7:wipe" });
  // This disk is a member of another of the node's arrays and was absent for a while.
  const uuid = "557c5b94-881b-e2de-bc5f-369b49d8761f";
  const ours = blankMirrorDisk("c", {
    signatures: [{ type: "linux_raid_member", device: "/dev/c", where: "the whole disk at 0x1000", uuid }],
  });
  const owned = [{ kind: "raid" as const, name: "data", uuid: "557c5b94:881be2de:bc5f369b:49d8761f", disks: [] }];
  expect(codes([a, ours], { ...requestFor("c", true), owned })).toEqual(["own-data"]);
  expect(plan([a, ours], { ...requestFor("c", true), owned }).findings[0]?.hint).toStartWith(
    "choose another disk, or wipe",
  );
  expect(plan([a, used]).findings[0]?.hint).toBe(
    "use --wipe to erase all data on this disk, or select a different disk",
  );
});

test("refuses a blank disk that the document uses for something else", () => {
  const raw = { kind: "disk" as const, name: "raw", uuid: "nowhere", disks: [c.identity] };
  const { findings, steps } = plan([a, c], { owned: [raw] });
  expect(findings.map(({ code, message }) => `${code}: ${message}`)).toEqual([
    `claimed-twice: disk ${describeDisk(c)} belongs to disk raw on this node`,
  ]);
  expect(steps).toEqual([]);
});

test("resumes after a power loss if the new disk is already a member", () => {
  const joined = mirror(["a", "in-sync"], ["c", "in-sync"]);
  expect(codes([a, c], { isResumed: true, mirror: joined })).toEqual([]);
});

test("refuses to name the old disk by a WWN that several disks share", () => {
  const disks = [b, a, c].map((disk) => ({ ...disk, identity: { ...disk.identity, wwn: "0x5002538e" } }));
  const request = (old: string) => ({ array: "system", old, new: "c", isWipeAllowed: false });
  const failed = mirror(["a", "in-sync"], ["b", "faulty"]);
  expect(codes(disks, { request: request("0x5002538e"), mirror: failed })).toEqual(["disk-ambiguous"]);
  expect(codes(disks, { request: request("b"), mirror: failed })).toEqual([]);
});
