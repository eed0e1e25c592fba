/** Tests adding storage to a node in service: refusals, rollbacks and a crash at every call. */
// budget: 900 s
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { renderExpectedFilesAndUnits } from "../../apply/expected.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import type { AddStorageAnswer } from "../../api/arrays.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { startDiskAddition, resumeDiskAddition } from "../../supervisor/operations/disk-add/execute.ts";
import { previewDiskAddition } from "../../supervisor/operations/disk-add/inspect.ts";
import type { DiskAddDependencies } from "../../supervisor/operations/disk-add/model.ts";
import { fakeApi, operatorCaller } from "../support/fake-api.ts";
import { fakeHost, type FakeProgram, MachineDied } from "../support/fake-host.ts";
import { addStorageAndWait, DOCUMENT_WITHOUT_STORAGE, createDiskAddTestNode } from "../support/disk-add-node.ts";
import { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { createDiskPrograms } from "../support/fake-disks/programs.ts";
import { publishDevices } from "../support/fake-disks/publish.ts";
import { cacheParsedDocuments } from "./cached-documents.ts";
import { readCachedInventory } from "./cached-inventory.ts";
import { POWER_LOSS_MODES, type CrashTestSubject, runAtEveryCrashPoint } from "./crash-points.ts";
import {
  createSampleDataDisks,
  normalizeStorageIds,
  startFakeMountUnit,
  bootWithFakeStorage,
} from "./storage-fixture.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";

cacheParsedDocuments();

setDefaultTimeout(600_000);

const MEDIA = "{ name: media, device: { serial: C }, filesystem: xfs, mountPoint: /srv/media, wipe: true }";
const RAW = "{ name: raw, device: { serial: BLANK }, filesystem: none }";
const MIRROR =
  "raid: [{ name: data, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /srv/data, wipe: true }]\n";
const withDisks = (...disks: readonly string[]): string => `${DOCUMENT_WITHOUT_STORAGE}disks: [${disks.join(", ")}]\n`;
const DOCUMENT_WITH_STORAGE = withDisks(MEDIA) + MIRROR;

function setUp(onCall?: () => void, running = DOCUMENT_WITHOUT_STORAGE) {
  const machine = new SimulatedBlockLayer(createSampleDataDisks());
  const mountPointOf = (unit: string): string => `/${unit.replace(/\.mount$/, "").replaceAll("-", "/")}`;
  const host = fakeHost({
    ...(onCall === undefined ? {} : { onCall }),
    programs: createDiskPrograms(machine),
    newUnits: (name) => ({
      onStart: (fake) => startFakeMountUnit(machine, name, fake),
      onStop: () => void (machine.mounts = machine.mounts.filter(({ point }) => point !== mountPointOf(name))),
    }),
  });
  publishDevices(machine, host);
  const node = createDiskAddTestNode({ host, inventory: () => readCachedInventory(host, machine) }, running);
  const written = () => machine.disks.filter(({ writes }) => writes > 0).map(({ serial }) => serial);
  const mounts = () => machine.mounts.map(({ point, device }) => `${point} ${device.filesystem?.label}`).toSorted();
  const reboot = (): void => {
    machine.powerCut(() => "lost");
    bootWithFakeStorage(host, machine);
  };
  return { machine, host, node, state: node.state, written, mounts, reboot };
}

function createSubject(onCall?: () => void, sabotage = (node: DiskAddDependencies) => node): CrashTestSubject {
  const { machine, host, node: intactNode, state, written, mounts } = setUp(onCall);
  const node = sabotage(intactNode);
  const isAdded = (): boolean => state.baseline.get()?.document.text === DOCUMENT_WITH_STORAGE;
  const hasWarnedAboutConfigFile = (): boolean =>
    state.events.last().some(({ message }) => message.includes("old document"));
  return {
    host,
    async run() {
      const interrupted = state.operations.running();
      await resumeDiskAddition(node);
      const resumed = interrupted === undefined ? undefined : state.operations.get(interrupted.id);
      // Once steps were planned, the node resumes an interrupted addition by itself. Otherwise the operator must
      // request it again.
      if (resumed !== undefined && resumed.steps.length > 0) return resumed.failureReason;
      return isAdded() ? undefined : addStorageAndWait(node, DOCUMENT_WITH_STORAGE);
    },
    powerCut(remains) {
      machine.powerCut(remains);
      bootWithFakeStorage(host, machine);
    },
    violations: () => [
      ...machine.violations,
      ...written().flatMap((serial) => (["A", "B", "C"].includes(serial) ? [] : `disk ${serial} was written`)),
    ],
    state: () => {
      const found = {
        visible: machine.visible(),
        mounts: mounts(),
        kept: host
          .paths("/var/lib/corium/etc")
          .flatMap((path) => (path.endsWith("config.yaml") ? [] : [path, host.text(path)])),
        hasSource: host.text(node.paths.config) === DOCUMENT_WITH_STORAGE || hasWarnedAboutConfigFile(),
        owned: state.owned.list().map(({ name, uuid, filesystemUuid }) => [name, uuid, filesystemUuid]),
        drift: Object.entries(state.baseline.get()?.rendered ?? {}).map(
          ([path, sum]) => sha256Of(host.text(path) ?? "") !== sum,
        ),
        isAdded: isAdded(),
        left: [
          state.operations.running(),
          state.meta.get("disk-add"),
          state.journal.intents().filter((each) => each.closedAtMs === undefined),
        ],
      };
      return normalizeStorageIds(JSON.stringify(found, null, 1));
    },
    promises: () =>
      state.journal.intents().flatMap(({ stepId, step }) => ("uuid" in step ? `${stepId} ${String(step.uuid)}` : [])),
    fingerprint: () =>
      JSON.stringify([
        machine.contents(),
        host.paths("/var/lib/corium"),
        host.paths("/etc"),
        state.journal.intents(),
        state.meta.get("disk-add"),
        state.operations.running()?.id,
        isAdded(),
      ]),
  };
}

test("reaches the same end state and writes no other disk after a power loss, daemon crash or failed call at any point", async () => {
  const { calls, deaths, flaws } = await runAtEveryCrashPoint(createSubject);
  expect(flaws.slice(0, 5)).toEqual([]);
  expect(calls).toBeGreaterThan(200);
  expect(deaths).toBeGreaterThan(150);
});

test("negative control: detects a node that does not record the addition it started", async () => {
  const forgetful = (node: DiskAddDependencies): DiskAddDependencies => ({
    ...node,
    state: { ...node.state, meta: { ...node.state.meta, set: () => undefined } },
  });
  const { flaws } = await runAtEveryCrashPoint((onCall) => createSubject(onCall, forgetful), {
    ways: POWER_LOSS_MODES,
    isControl: true,
  });
  expect(flaws[0]?.problem).toMatch(/the next run fails/);
});

test("records the new storage and does not rewrite existing disks", async () => {
  const { machine, host, node, state, mounts, reboot } = setUp();
  expect(await addStorageAndWait(node, withDisks(MEDIA))).toBeUndefined();
  const writesOfC = () => machine.disks.find(({ serial }) => serial === "C")?.writes;
  const [writes, hash] = [writesOfC(), state.baseline.get()?.inputHash];
  expect(await addStorageAndWait(node, DOCUMENT_WITH_STORAGE)).toBeUndefined();
  expect(writesOfC()).toBe(writes);
  reboot();
  expect(mounts()).toEqual(["/srv/data corium-data", "/srv/media corium-media"]);
  const [baseline, document] = [state.baseline.get(), node.parse(DOCUMENT_WITH_STORAGE, 0).document];
  if (baseline === undefined || document === undefined) throw new Error("nothing is recorded");
  expect(baseline.inputHash).not.toBe(hash);
  const { files } = renderExpectedFilesAndUnits({ document, node: baseline, owned: state.owned.list() });
  expect(Object.keys(baseline.rendered)).toHaveLength(3);
  for (const [path, sum] of Object.entries(baseline.rendered))
    expect(sha256Of(files.get(path)?.content ?? "")).toBe(sum);
  expect(host.text(node.paths.config)).toBe(DOCUMENT_WITH_STORAGE);
  expect(state.documents.list().map(({ text }) => text)).toEqual([
    DOCUMENT_WITH_STORAGE,
    withDisks(MEDIA),
    DOCUMENT_WITHOUT_STORAGE,
  ]);
  expect(state.events.last().map(({ message }) => message)).toContain("added raid[data] to the node");
});

describe("refuses without writing anything", () => {
  const disk = (serial: string, point = "/srv/new", more = ""): string =>
    withDisks(MEDIA, RAW, `{ name: new, device: { serial: ${serial} }, mountPoint: ${point}${more} }`);
  const at = (point: string): string => disk("D", point, ", wipe: true");
  const cases: Readonly<Record<string, readonly [string, RegExp]>> = {
    "a document with no new storage": [withDisks(MEDIA, RAW), /no new entries under disks, raid or luks/],
    "a document that also changes another field": [at("/srv/new").replace("n1", "n2"), /also changes node\.name/],
    "a document that removes an entry": [withDisks(MEDIA) + MIRROR, /also changes disks\[raw\]/],
    "a disk with data": [disk("D"), /disks\[new\]\.device: disk .*serial D.* contains data/],
    "a raw disk in service, which looks blank": [
      withDisks(MEDIA, RAW, "{ name: new, device: /dev/disk/by-id/virtio-BLANK, wipe: true }"),
      /serial BLANK.* is already used by disks\[raw\]/,
    ],
    "a mounted disk": [
      withDisks(MEDIA, RAW, "{ name: new, device: /dev/disk/by-id/virtio-C, wipe: true }"),
      /in use by a mount/,
    ],
    "a mount point inside a k0s directory": [at("/var/lib/k0s/etcd"), /a directory that k0s uses/],
    "a mount point above a k0s directory": [at("/opt/cni"), /a directory that k0s uses/],
    "a mount point that is not empty": [at("/srv/full"), /is not empty.*precious/],
    "a mount point that is a file": [at("/srv/full/precious"), /is not a directory/],
    "a mount point behind a symlink": [at("/srv/link/below"), /its path contains a symbolic link/],
  };
  test.each(Object.entries(cases))("%s", async (_, [text, expectedError]) => {
    const { host, node, state, written } = setUp();
    expect(await addStorageAndWait(node, withDisks(MEDIA, RAW))).toBeUndefined();
    host.put("/srv/full/precious", "data");
    host.put("/srv/link", "", { kind: "symlink", target: "/var/lib/k0s" });
    for (const isOwnLost of [false, true])
      expect(await addStorageAndWait(node, text, isOwnLost)).toMatch(expectedError);
    expect(written()).toEqual(["C"]);
    expect(state.operations.list()).toHaveLength(1);
  });

  test("a volume on an array that is in use, and a mount point inside an unmounted filesystem", async () => {
    const { machine, node } = setUp();
    const bare = MIRROR.replace("mountPoint: /srv/data", "filesystem: none");
    expect(await addStorageAndWait(node, withDisks(MEDIA) + bare)).toBeUndefined();
    const volume = "luks: [{ name: v, device: /dev/md/data, unlock: passphrase, passphrase: long enough to be one }]\n";
    expect(await addStorageAndWait(node, withDisks(MEDIA) + bare + volume)).toMatch(/array data is in service/);
    machine.mounts = [];
    const inner = "{ name: in, device: { serial: BLANK }, mountPoint: /srv/media/in }";
    expect(await addStorageAndWait(node, withDisks(MEDIA, inner) + bare)).toMatch(
      /is inside \/srv\/media, which is not mounted/,
    );
  });

  test("a raw disk that is in use, even if the node lost its records or the disk was swapped", async () => {
    const { node, state, written } = setUp(undefined, withDisks(RAW));
    const text = withDisks(RAW, "{ name: new, device: /dev/sdf, mountPoint: /srv/new }");
    expect(await addStorageAndWait(node, text)).toMatch(/serial BLANK.* is already used by disks\[raw\]/);
    state.owned.put({ kind: "disk", name: "raw", uuid: "u", disks: [{ serial: "BLANK", sizeBytes: 1 }] });
    expect(await addStorageAndWait(node, text)).toMatch(/serial BLANK.* is already used by disks\[raw\]/);
    expect(written()).toEqual([]);
  });

  test("new storage in an apply, and suggests cctl disk add", async () => {
    const request = {
      text: DOCUMENT_WITH_STORAGE,
      acknowledgesPatch: false,
      isDryRun: true,
      requester: { kind: "local" },
    } as const;
    expect(await handleApplyRequest(setUp().node, request)).toMatchObject({
      status: 409,
      body: { reason: "immutable", error: expect.stringContaining("`cctl disk add ADDR --file FILE`") },
    });
  });
});

describe("rolling back an addition", () => {
  test("leaves nothing behind when the last mount fails, even after a power loss, and a retry adopts the disks", async () => {
    let wasInterrupted = true;
    for (let call = 1; wasInterrupted; call += 1) {
      const { machine, host, node, state, mounts, reboot } = setUp();
      const chattr: FakeProgram = ({ argv }, fake) => {
        // Simulate someone writing into the second mount point while the first is being mounted.
        if (argv.join(" ") !== "chattr +i /srv/data") return "";
        fake.put("/srv/media/late", "data");
        fake.sync();
        fake.dieAt(call, "after");
        return "";
      };
      host.programs.set("chattr", chattr);
      wasInterrupted = await addStorageAndWait(node, DOCUMENT_WITH_STORAGE).then(
        () => false,
        (thrown: unknown) => thrown instanceof MachineDied,
      );
      host.programs.set("chattr", () => "");
      if (wasInterrupted) reboot();
      await resumeDiskAddition(node);
      expect(state.operations.list()).toMatchObject([
        { phase: "rolled-back", failureReason: expect.stringContaining("not empty") },
      ]);
      expect([mounts(), machine.arrays, host.paths("/var/lib/corium/etc"), state.owned.list()]).toEqual([
        [],
        [],
        [],
        [],
      ]);
      expect(state.baseline.get()?.document.text).toBe(DOCUMENT_WITHOUT_STORAGE);
      if (!wasInterrupted) break;
      expect(await addStorageAndWait(node, DOCUMENT_WITH_STORAGE.replace("/srv/media", "/srv/other"))).toBeUndefined();
      expect(machine.violations).toEqual([]);
    }
  });

  test("does not touch a different disk that has the same kernel name after a power loss", async () => {
    const { host, node, state, written, reboot } = setUp();
    host.programs.set("mkfs.ext4", (_, fake) => (fake.dieAt(1, "before"), ""));
    const text = withDisks("{ name: new, device: /dev/sdc, mountPoint: /srv/new, wipe: true }");
    // Only an earlier release starts to wipe a disk by its kernel name.
    const earlier = { ...node, parse: (source: string) => node.parse(source, NOW_MS_FOR_APPLIED_DOCUMENT) };
    await expect(addStorageAndWait(earlier, text)).rejects.toBeInstanceOf(MachineDied);
    reboot();
    await resumeDiskAddition(node);
    expect(state.operations.list()[0]?.failureReason).toContain("the disks now differ from the confirmed ones");
    expect(written()).toEqual([]);
  });

  test("does not wipe a confirmed blank disk that received data while the node was off", async () => {
    const { machine, host, node, state, written, reboot } = setUp();
    const mkfs = host.programs.get("mkfs.xfs");
    if (mkfs === undefined) throw new Error("no mkfs");
    host.programs.set("mkfs.xfs", (_, fake) => (fake.dieAt(1, "before"), ""));
    await expect(addStorageAndWait(node, withDisks(MEDIA))).rejects.toBeInstanceOf(MachineDied);
    host.programs.set("mkfs.xfs", mkfs);
    const disk = machine.disks.find(({ serial }) => serial === "C");
    disk?.put("0:super", { type: "ext4", run: -1, uuid: "c", label: "LATE" });
    reboot();
    await resumeDiskAddition(node);
    expect(state.operations.list()[0]?.failureReason).toContain("now holds new data");
    expect(written()).toEqual([]);
  });
});

test("reports no drift for a disk and an array with the same name", async () => {
  const { host, node, state } = setUp();
  const text = DOCUMENT_WITH_STORAGE.replace("name: media", "name: data");
  expect(await addStorageAndWait(node, text)).toBeUndefined();
  const [baseline, document] = [state.baseline.get(), node.parse(text, 0).document];
  if (baseline === undefined || document === undefined) throw new Error("nothing is recorded");
  const { files } = renderExpectedFilesAndUnits({ document, node: baseline, owned: state.owned.list() });
  for (const path of Object.keys(baseline.rendered)) expect(files.get(path)?.content).toBe(host.text(path) ?? "");
});

test("POST /v1/disks/add shows serials and the data to be erased, and executes only the plan it showed", async () => {
  const { machine, node, written, mounts } = setUp();
  let ended: Promise<void> | undefined;
  const { call } = await fakeApi({
    diskAdditions: {
      plan: (request) => previewDiskAddition(node, request),
      begin(planned, requester) {
        const started = startDiskAddition(node, planned, requester);
        if (started.kind === "begun") ended = started.ended;
        return started;
      },
    },
  });
  const plan = async () =>
    (await call("POST", "/v1/disks/add?dryRun=true", { json: { document: DOCUMENT_WITH_STORAGE } }))
      .json as unknown as AddStorageAnswer;
  const add = async (more: object) =>
    (await call("POST", "/v1/disks/add", { json: { document: DOCUMENT_WITH_STORAGE, ...more } })).status;
  const { disks, confirmation } = await plan();
  expect(disks.join("\n")).toMatch(
    /raid\[data\]: .*serial A.* PERMANENTLY LOST: .*ext4 "OLD"[^]*serial C.* has no detectable data/,
  );
  expect(
    (
      await call("POST", "/v1/disks/add", {
        json: { document: DOCUMENT_WITH_STORAGE, confirmation },
        as: operatorCaller("operator"),
      })
    ).status,
  ).toBe(403);
  expect([await add({}), await add({ confirmation, wipeOwn: true })]).toEqual([409, 409]);
  machine.disks
    .find(({ serial }) => serial === "C")
    ?.put("0:super", { type: "ext4", run: -1, uuid: "c", label: "LATE" });
  expect(await add({ confirmation })).toBe(409);
  expect(written()).toEqual([]);
  expect(await add({ confirmation: (await plan()).confirmation })).toBe(202);
  await ended;
  expect(mounts()).toHaveLength(2);
});
