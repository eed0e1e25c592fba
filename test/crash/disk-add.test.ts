/** Storage that is added to a node in service: what is refused, what is taken back, and a cut at every call. */
// budget: 900 s
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { expectedNode } from "../../apply/expected.ts";
import { serveApply } from "../../apply/service/serve.ts";
import type { AddStorageAnswer } from "../../api/arrays.ts";
import { readInventory } from "../../disks/read-inventory.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { beginAddition, resumeAddition } from "../../supervisor/operations/disk-add/carry-out.ts";
import { lookAtAddition } from "../../supervisor/operations/disk-add/look.ts";
import type { DiskAdding } from "../../supervisor/operations/disk-add/model.ts";
import { fakeApi, operator } from "../support/fake-api.ts";
import { fakeHost, type FakeProgram, MachineDied } from "../support/fake-host.ts";
import { addStorage, BARE, growingNode } from "../support/growing-node.ts";
import { BlockMachine, superOf } from "./block-machine.ts";
import { CUTS, type Subject, survey } from "./crash-points.ts";
import { diskTools } from "./disk-tools.ts";
import { raidTools } from "./raid-tools.ts";
import { disksOf, inOrder, mountUnit, powerOn } from "./storage-rig.ts";

setDefaultTimeout(600_000);

const MEDIA = "{ name: media, device: { serial: C }, filesystem: xfs, mountPoint: /srv/media, wipe: true }";
const RAW = "{ name: raw, device: { serial: BLANK }, filesystem: none }";
const MIRROR =
  "raid: [{ name: data, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /srv/data, wipe: true }]\n";
const withDisks = (...disks: readonly string[]): string => `${BARE}disks: [${disks.join(", ")}]\n`;
const GROWN = withDisks(MEDIA) + MIRROR;

function rig(onCall?: () => void, running = BARE) {
  const machine = new BlockMachine(disksOf());
  const pointOf = (unit: string): string => `/${unit.replace(/\.mount$/, "").replaceAll("-", "/")}`;
  const host = fakeHost({
    ...(onCall === undefined ? {} : { onCall }),
    programs: { ...diskTools(machine), ...raidTools(machine) },
    newUnits: (name) => ({
      onStart: (fake) => mountUnit(machine, name, fake),
      onStop: () => void (machine.mounts = machine.mounts.filter(({ point }) => point !== pointOf(name))),
    }),
  });
  machine.publish(host);
  const node = growingNode({ host, inventory: () => readInventory(host, { mode: "disk" }) }, running);
  const written = () => machine.disks.filter(({ writes }) => writes > 0).map(({ serial }) => serial);
  const mounts = () => machine.mounts.map(({ point, device }) => `${point} ${superOf(device)?.label}`).toSorted();
  const reboot = (): void => {
    machine.powerCut(() => "lost");
    powerOn(host, machine);
  };
  return { machine, host, node, state: node.state, written, mounts, reboot };
}

function subject(onCall?: () => void, sabotage = (node: DiskAdding) => node): Subject {
  const { machine, host, node: sound, state, written, mounts } = rig(onCall);
  const node = sabotage(sound);
  const isAdded = (): boolean => state.baseline.get()?.document.text === GROWN;
  const isToldOfSource = (): boolean => state.events.last().some(({ message }) => message.includes("old document"));
  return {
    host,
    async run() {
      const cut = state.operations.running();
      await resumeAddition(node);
      const resumed = cut === undefined ? undefined : state.operations.get(cut.id);
      // Once a step was planned, a cut is gone on with by the node alone; anything else the operator asks for again.
      if (resumed !== undefined && resumed.steps.length > 0) return resumed.failureReason;
      return isAdded() ? undefined : addStorage(node, GROWN);
    },
    powerCut(remains) {
      machine.powerCut(remains);
      powerOn(host, machine);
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
        hasSource: host.text(node.paths.config) === GROWN || isToldOfSource(),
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
      return inOrder(JSON.stringify(found, null, 1));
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

test("power lost, the daemon killed or a call failed anywhere: it ends in the same node, no other disk was written", async () => {
  const { calls, deaths, flaws } = await survey(subject);
  expect(flaws.slice(0, 5)).toEqual([]);
  expect(calls).toBeGreaterThan(200);
  expect(deaths).toBeGreaterThan(150);
});

test("the check can fail: a node that does not remember what it began", async () => {
  const forgetful = (node: DiskAdding): DiskAdding => ({
    ...node,
    state: { ...node.state, meta: { ...node.state.meta, set: () => undefined } },
  });
  const { flaws } = await survey((onCall) => subject(onCall, forgetful), { ways: CUTS, isControl: true });
  expect(flaws[0]?.problem).toMatch(/the next run fails/);
});

test("afterwards the node's records have it, and what it had before was not written again", async () => {
  const { machine, host, node, state, mounts, reboot } = rig();
  expect(await addStorage(node, withDisks(MEDIA))).toBeUndefined();
  const writesOfC = () => machine.disks.find(({ serial }) => serial === "C")?.writes;
  const [writes, hash] = [writesOfC(), state.baseline.get()?.inputHash];
  expect(await addStorage(node, GROWN)).toBeUndefined();
  expect(writesOfC()).toBe(writes);
  reboot();
  expect(mounts()).toEqual(["/srv/data corium-data", "/srv/media corium-media"]);
  const [baseline, document] = [state.baseline.get(), node.parse(GROWN, 0).document];
  if (baseline === undefined || document === undefined) throw new Error("nothing is recorded");
  expect(baseline.inputHash).not.toBe(hash);
  const { files } = expectedNode({ document, node: baseline, owned: state.owned.list() });
  expect(Object.keys(baseline.rendered)).toHaveLength(3);
  for (const [path, sum] of Object.entries(baseline.rendered))
    expect(sha256Of(files.get(path)?.content ?? "")).toBe(sum);
  expect(host.text(node.paths.config)).toBe(GROWN);
  expect(state.documents.list().map(({ text }) => text)).toEqual([GROWN, withDisks(MEDIA), BARE]);
  expect(state.events.last().map(({ message }) => message)).toContain("raid[data] added to the node");
});

describe("refused, with nothing written", () => {
  const disk = (serial: string, point = "/srv/new", more = ""): string =>
    withDisks(MEDIA, RAW, `{ name: new, device: { serial: ${serial} }, mountPoint: ${point}${more} }`);
  const at = (point: string): string => disk("D", point, ", wipe: true");
  const cases: Readonly<Record<string, readonly [string, RegExp]>> = {
    "nothing new": [withDisks(MEDIA, RAW), /no entry of disks, raid or luks that this node lacks/],
    "another change beside it": [at("/srv/new").replace("n1", "n2"), /also changes node\.name/],
    "an entry that goes": [withDisks(MEDIA) + MIRROR, /also changes disks\[raw\]/],
    "a disk with data": [disk("D"), /disks\[new\]\.device: disk .*serial D.* holds data/],
    "a raw disk in service, which looks blank": [
      withDisks(MEDIA, RAW, "{ name: new, device: /dev/sdf, wipe: true }"),
      /serial BLANK.* belongs to disks\[raw\]/,
    ],
    "a mounted disk": [withDisks(MEDIA, RAW, "{ name: new, device: /dev/sdc, wipe: true }"), /in use by a mount/],
    "a folder of k0s": [at("/var/lib/k0s/etcd"), /a folder that k0s uses/],
    "a folder above one of k0s": [at("/opt/cni"), /a folder that k0s uses/],
    "a folder with a file in it": [at("/srv/full"), /is not empty.*precious/],
    "a file": [at("/srv/full/precious"), /is no folder/],
    "a link": [at("/srv/link/below"), /through a link/],
  };
  test.each(Object.entries(cases))("%s", async (_, [text, why]) => {
    const { host, node, state, written } = rig();
    expect(await addStorage(node, withDisks(MEDIA, RAW))).toBeUndefined();
    host.put("/srv/full/precious", "data");
    host.put("/srv/link", "", { kind: "symlink", target: "/var/lib/k0s" });
    for (const isOwnLost of [false, true]) expect(await addStorage(node, text, isOwnLost)).toMatch(why);
    expect(written()).toEqual(["C"]);
    expect(state.operations.list()).toHaveLength(1);
  });

  test("a volume on an array in service, and a point in a mount that is away", async () => {
    const { machine, node } = rig();
    const bare = MIRROR.replace("mountPoint: /srv/data", "filesystem: none");
    expect(await addStorage(node, withDisks(MEDIA) + bare)).toBeUndefined();
    const volume = "luks: [{ name: v, device: /dev/md/data, unlock: passphrase, passphrase: long enough to be one }]\n";
    expect(await addStorage(node, withDisks(MEDIA) + bare + volume)).toMatch(/array data is in service/);
    machine.mounts = [];
    const inner = "{ name: in, device: { serial: BLANK }, mountPoint: /srv/media/in }";
    expect(await addStorage(node, withDisks(MEDIA, inner) + bare)).toMatch(
      /lies in \/srv\/media, which is not mounted/,
    );
  });

  test("a raw disk in service was overwritten where the node had lost its records, or the disk had been swapped", async () => {
    const { node, state, written } = rig(undefined, withDisks(RAW));
    const text = withDisks(RAW, "{ name: new, device: /dev/sdf, mountPoint: /srv/new }");
    expect(await addStorage(node, text)).toMatch(/serial BLANK.* belongs to disks\[raw\]/);
    state.owned.put({ kind: "disk", name: "raw", uuid: "u", disks: [{ serial: "BLANK", sizeBytes: 1 }] });
    expect(await addStorage(node, text)).toMatch(/serial BLANK.* belongs to disks\[raw\]/);
    expect(written()).toEqual([]);
  });

  test("an apply names the verb", async () => {
    const request = { text: GROWN, ownPatch: false, isDryRun: true, requester: { kind: "local" } } as const;
    expect(await serveApply(rig().node, request)).toMatchObject({
      status: 409,
      body: { reason: "immutable", error: expect.stringContaining("`cctl disk add ADDR --file FILE`") },
    });
  });
});

describe("taken back", () => {
  test("the last mount fails: nothing of it is left in the node, also after a cut anywhere; then it is taken over", async () => {
    let isCut = true;
    for (let call = 1; isCut; call += 1) {
      const { machine, host, node, state, mounts, reboot } = rig();
      const chattr: FakeProgram = ({ argv }, fake) => {
        // Somebody writes into the second mount point while the first is mounted.
        if (argv.join(" ") !== "chattr +i /srv/data") return "";
        fake.put("/srv/media/late", "data");
        fake.sync();
        fake.dieAt(call, "after");
        return "";
      };
      host.programs.set("chattr", chattr);
      isCut = await addStorage(node, GROWN).then(
        () => false,
        (thrown: unknown) => thrown instanceof MachineDied,
      );
      host.programs.set("chattr", () => "");
      if (isCut) reboot();
      await resumeAddition(node);
      expect(state.operations.list()).toMatchObject([
        { phase: "rolled-back", failureReason: expect.stringContaining("not empty") },
      ]);
      expect([mounts(), machine.arrays, host.paths("/var/lib/corium/etc"), state.owned.list()]).toEqual([
        [],
        [],
        [],
        [],
      ]);
      expect(state.baseline.get()?.document.text).toBe(BARE);
      if (!isCut) break;
      expect(await addStorage(node, GROWN.replace("/srv/media", "/srv/other"))).toBeUndefined();
      expect(machine.violations).toEqual([]);
    }
  });

  test("after a cut a kernel's name means another disk, which is not touched", async () => {
    const { host, node, state, written, reboot } = rig();
    host.programs.set("mkfs.ext4", (_, fake) => (fake.dieAt(1, "before"), ""));
    const text = withDisks("{ name: new, device: /dev/sdc, mountPoint: /srv/new, wipe: true }");
    await expect(addStorage(node, text)).rejects.toBeInstanceOf(MachineDied);
    reboot();
    await resumeAddition(node);
    expect(state.operations.list()[0]?.failureReason).toContain("not those that were agreed to");
    expect(written()).toEqual([]);
  });

  test("a disk that was agreed to as blank got data while the node was off, and was wiped", async () => {
    const { machine, host, node, state, written, reboot } = rig();
    const mkfs = host.programs.get("mkfs.xfs");
    if (mkfs === undefined) throw new Error("no mkfs");
    host.programs.set("mkfs.xfs", (_, fake) => (fake.dieAt(1, "before"), ""));
    await expect(addStorage(node, withDisks(MEDIA))).rejects.toBeInstanceOf(MachineDied);
    host.programs.set("mkfs.xfs", mkfs);
    const disk = machine.disks.find(({ serial }) => serial === "C");
    disk?.put("0:super", { type: "ext4", run: -1, uuid: "c", label: "LATE" });
    reboot();
    await resumeAddition(node);
    expect(state.operations.list()[0]?.failureReason).toContain("has got data since");
    expect(written()).toEqual([]);
  });
});

test("a disk and an array of one name were expected with the same filesystem, which showed as drift", async () => {
  const { host, node, state } = rig();
  const text = GROWN.replace("name: media", "name: data");
  expect(await addStorage(node, text)).toBeUndefined();
  const [baseline, document] = [state.baseline.get(), node.parse(text, 0).document];
  if (baseline === undefined || document === undefined) throw new Error("nothing is recorded");
  const { files } = expectedNode({ document, node: baseline, owned: state.owned.list() });
  for (const path of Object.keys(baseline.rendered)) expect(files.get(path)?.content).toBe(host.text(path) ?? "");
});

test("POST /v1/disks/add shows serials and what is lost, and carries out only the plan that it showed", async () => {
  const { machine, node, written, mounts } = rig();
  let ended: Promise<void> | undefined;
  const { call } = await fakeApi({
    diskAdditions: {
      plan: (request) => lookAtAddition(node, request),
      begin(planned, requester) {
        const begun = beginAddition(node, planned, requester);
        if (begun.kind === "begun") ended = begun.ended;
        return begun;
      },
    },
  });
  const plan = async () =>
    (await call("POST", "/v1/disks/add?dryRun=true", { json: { document: GROWN } }))
      .json as unknown as AddStorageAnswer;
  const add = async (more: object) =>
    (await call("POST", "/v1/disks/add", { json: { document: GROWN, ...more } })).status;
  const { disks, confirmation } = await plan();
  expect(disks.join("\n")).toMatch(
    /raid\[data\]: .*serial A.* LOST FOR GOOD: .*ext4 "OLD"[^]*serial C.* shows no data/,
  );
  expect(
    (await call("POST", "/v1/disks/add", { json: { document: GROWN, confirmation }, as: operator("operator") })).status,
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
