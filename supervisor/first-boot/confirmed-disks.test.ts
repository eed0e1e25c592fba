import { describe, expect, test } from "bun:test";
import type { ApplyAnswer, InstallOffersAnswer } from "../../api/wire.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk } from "../../lib/core/disk.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import type { StorageStep } from "../../provision/storage/entry-plan.ts";
import { blankDisk } from "../../test/support/disks.ts";
import { fakeApi, readFakeClaimCode } from "../../test/support/fake-api.ts";
import { simulateStorageStep } from "../../test/support/fake-disks/simulate-step.ts";
import {
  createFakeBootstrapServices,
  createFirstBootMachine,
  firstBootPaths,
  readFakeBootstrapStatus,
} from "../../test/support/first-boot.ts";
import { recordWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import { runBootstrap } from "./bootstrap.ts";
import { createInstallPreflight } from "./installer.ts";
import { createFirstBootPlanner } from "./preview.ts";

const IMAGE = "/run/corium/medium/corium";
const LIVE = { mode: "live", rootHash: "a".repeat(64), image: { directory: IMAGE, hashOffsetBytes: 4096 } } as const;
const INSTALL = "role: single\ninstall: {disk: /dev/sda, wipe: true}\n";
const DATA_DISK = `${INSTALL}disks: [{name: data, device: /dev/sdb, wipe: true, mountPoint: /srv/data}]\n`;
const ARRAY = `${INSTALL}raid: [{name: data, level: 1, devices: [/dev/sdb, /dev/sdc], wipe: true, mountPoint: /srv/data}]\n`;
/** Only a machine that succeeds another may wipe a disk by its kernel name, which is the easiest to mix up. */
const SUCCESSOR = { "Corium-Earlier-Values": "accept" };
const BY_SERIAL = DATA_DISK.replace("/dev/sda", "{serial: S}").replace("/dev/sdb", "{serial: A}");

/** Creates /dev/sda, /dev/sdb and so on from words of the form `SERIAL[:LABEL]`. The serial `-` stands for none. */
const parseDisks = (words: string): Disk[] =>
  words.split(" ").map((word, at) => {
    const [serial = "", label] = word.split(":");
    const path = `/dev/sd${"abcd"[at]}`;
    const identity = { ...(serial !== "-" && { serial }), byPath: `/dev/disk/by-path/${at}`, sizeBytes: 2 ** 34 };
    const signatures =
      label === undefined ? [] : [{ type: "ext4", device: path, where: "the whole disk", uuid: label, label }];
    return blankDisk(path, identity, { signatures });
  });

async function startLiveMachine(disks: string) {
  const image = { [`${IMAGE}/root.img`]: "x".repeat(8192), [`${IMAGE}/vmlinuz`]: "k", [`${IMAGE}/initrd`]: "i" };
  const machine = createFirstBootMachine(undefined, image);
  const connect = (words: string): void => {
    machine.inventory = { disks: parseDisks(words), arrays: [], unknown: [] };
  };
  connect(disks);
  const live = createFakeBootstrapServices(machine, { boot: LIVE });
  const api = await fakeApi({
    state: machine.state,
    host: machine.host,
    planFirstBoot: createFirstBootPlanner(live),
    install: createInstallPreflight(live),
  });
  const post = (path: string, json: object) => api.call("POST", path, { json, headers: SUCCESSOR });
  const plan = async (document: string) => {
    const { firstBoot } = (await post("/v1/config?dryRun=true", { document })).json as unknown as ApplyAnswer;
    return { document, confirmation: firstBoot?.confirmation };
  };
  /** Returns `done`, or the error that the node reports. */
  const run = async (services: BootstrapServices): Promise<string> =>
    (await runBootstrap(services)) === 0 ? "done" : (readFakeBootstrapStatus(machine)?.error?.join("\n") ?? "");
  return {
    machine,
    api,
    connect,
    post,
    plan,
    confirm: async (document: string) => expect((await post("/v1/config", await plan(document))).status).toBe(200),
    install: () => run(live),
    firstBoot: (changes: Partial<BootstrapServices> = {}) => run(createFakeBootstrapServices(machine, changes)),
    writes: () => machine.state.journal.intents().map(({ stepId }) => stepId),
  };
}

describe("the first boot after a confirmed plan", () => {
  test.each([
    ["a disk with data has taken the name", "S A B:archive", "S B:archive A", 'set disks[0].device to { serial: "A" }'],
    ["another blank disk has taken the name", "S A B", "S B A", "is not the disk that was confirmed"],
    ["the blank disk has gained data", "S A", "S A:archive", "has other contents"],
    ["the disk holds other data", "S A:old", "S A:archive", "has other contents"],
    ["disks without a serial have changed ports", "S - -:archive", "S -:archive -", "has other contents"],
    ["a missing disk appears with data", "S", "S A:archive", "confirmed: no disk"],
  ])("stops before any write if %s", async (_, before, after, message) => {
    const node = await startLiveMachine(before);
    await node.confirm(DATA_DISK);
    node.connect(after);
    expect(await node.firstBoot()).toContain(message);
    expect(await node.firstBoot()).toContain("cctl apply NODE");
    expect(node.writes()).toEqual([]);
    await node.confirm(DATA_DISK);
    expect(await node.firstBoot()).toBe("done");
  });

  test.each([
    ["nothing has changed", DATA_DISK, "S A:old", "S A:old"],
    ["a disk without a serial is on the same port", DATA_DISK, "S -", "S -"],
    ["a disk selected by serial has moved", DATA_DISK.replace("/dev/sdb", "{serial: A}"), "S A:old B", "S B A:old"],
    ["the members of an array have changed places", ARRAY, "S A B:old", "S B:old A"],
    ["a missing disk appears blank", DATA_DISK, "S", "S A"],
    ["a refused disk has been cleared", DATA_DISK.replace("wipe: true, ", ""), "S A:old", "S A"],
  ])("continues if %s", async (_, document, before, after) => {
    const node = await startLiveMachine(before);
    await node.confirm(document);
    node.connect(after);
    expect(await node.firstBoot()).toBe("done");
  });

  test.each([
    ["without --wipe-own", false],
    ["even with --wipe-own", true],
  ])("does not erase a disk that the plan refused as busy once it is free, %s", async (_, hasConsent) => {
    const { machine, ...node } = await startLiveMachine("S A:old");
    const users = [{ kind: "mount", name: "/mnt/old", isBusy: true }] as const;
    const disks = machine.inventory.disks.map((disk) => (disk.path === "/dev/sdb" ? { ...disk, users } : disk));
    machine.inventory = { ...machine.inventory, disks };
    const { json } = await node.post("/v1/config", await node.plan(DATA_DISK));
    if (hasConsent) recordWipeOwnConsent(machine.state, { atMs: 1, by: "ann" });
    node.connect("S A:old");
    expect(await node.firstBoot()).toContain("/dev/sdb would be erased, but the confirmed plan refused it");
    expect(node.writes()).toEqual([]);
    expect(json["boundDisks"]).toContainEqual(expect.stringContaining("/srv/data; refused; contains"));
    await node.confirm(DATA_DISK);
    expect(await node.firstBoot()).toBe("done");
  });

  test("continues if the kernel has replaced an NVMe disk's WWN", async () => {
    const { machine, ...node } = await startLiveMachine("S A:old");
    const setWwn = (wwn: string): void => {
      const byPath = "/dev/disk/by-path/pci-0000:01:00.0-nvme-1";
      const disks = machine.inventory.disks.map((disk) =>
        disk.path === "/dev/sdb" ? { ...disk, identity: { ...disk.identity, wwn, byPath } } : disk,
      );
      machine.inventory = { ...machine.inventory, disks };
    };
    setWwn("eui.0100000000000001");
    await node.confirm(DATA_DISK);
    setWwn("nvme.1e4b-41-4d-00000001");
    expect(await node.firstBoot()).toBe("done");
  });

  test("erases a disk that was refused only for the lack of --wipe-own, once that is given", async () => {
    const { machine, ...node } = await startLiveMachine("S A:old");
    const disks = machine.inventory.disks.slice(1).map(({ identity }) => identity);
    machine.state.owned.put({ kind: "disk", name: "earlier", uuid: "old", disks });
    await node.confirm(DATA_DISK);
    expect(await node.firstBoot()).toContain("--wipe-own");
    recordWipeOwnConsent(machine.state, { atMs: machine.host.clock.nowMs(), by: "ann" });
    expect(await node.firstBoot()).toBe("done");
  });

  test("does not suggest wiping a disk that was not confirmed", async () => {
    const node = await startLiveMachine("S A B:archive");
    await node.confirm(DATA_DISK.replace("wipe: true, ", ""));
    node.connect("S B:archive A");
    expect(await node.firstBoot()).not.toMatch(/wipe|^done$/);
  });

  test.each([
    ["disk:filesystem", DATA_DISK],
    ["disk:mount", DATA_DISK],
    ["raid:create", ARRAY],
    ["disk:filesystem", ARRAY],
  ])("resumes its own work after an interruption in %s", async (kind, document) => {
    const { machine, ...node } = await startLiveMachine("S A B");
    await node.confirm(document);
    let isBroken = true;
    machine.host.programs.set("storage", ({ stdinText }) => {
      const step = JSON.parse(stdinText) as StorageStep;
      const isInterrupted = isBroken && step.kind === kind;
      machine.inventory = simulateStorageStep(machine.inventory, step, !isInterrupted);
      if (isInterrupted) throw new Error("power loss");
      machine.isMounted ||= step.kind === "disk:mount";
      return "";
    });
    expect(await node.firstBoot().catch(String)).toContain("power loss");
    isBroken = false;
    expect(await node.firstBoot()).toBe("done");
  });

  test.each([
    ["gains data", { disks: parseDisks("S A:archive") }],
    ["becomes unreadable", { unknown: ["/dev/sdb: I/O error"] }],
  ])("stops if a disk %s between planning and the first write", async (_, change) => {
    const node = await startLiveMachine("S A");
    await node.confirm(DATA_DISK);
    let reads = 0;
    const readInventory = async () => ok({ ...node.machine.inventory, ...(reads++ > 0 && change) });
    const readDiskUse = async () => ok(node.machine.inventory);
    expect(await node.firstBoot({ readInventory, readDiskUse })).toContain("since it was inspected");
    expect(node.writes()).toEqual([]);
  });

  test("stops if the record is unreadable", async () => {
    const node = await startLiveMachine("S A");
    await node.confirm(DATA_DISK);
    node.machine.state.meta.set("confirmed-disks", "{");
    expect(await node.firstBoot()).toContain("the record of the confirmed disks is unreadable");
  });

  test("keeps the confirmation if a later document could not be saved", async () => {
    const node = await startLiveMachine("S A B:archive");
    await node.confirm(DATA_DISK);
    const { files } = node.machine.host;
    const write = files.write.bind(files);
    files.write = async () => fail("EIO", "I/O error");
    expect((await node.post("/v1/config", { document: INSTALL })).status).toBe(503);
    files.write = write;
    node.connect("S B:archive A");
    expect(await node.firstBoot()).toContain("is not the disk that was confirmed");
  });
});

test("the installer stops if its disk was exchanged after the confirmation", async () => {
  const node = await startLiveMachine("S");
  await node.confirm(INSTALL);
  node.connect("T:archive");
  expect(await node.install()).toContain("install.disk: /dev/sda is not the disk that was confirmed");
});

describe("a document without a plan", () => {
  test.each(["/v1/enroll", "/v1/config"])("is bound to the disks that it selects when %s accepts it", async (path) => {
    const { api, ...node } = await startLiveMachine("S A B:archive");
    const ca = await createOperatorCa({ commonName: "ops", nowMs: api.fake.clock.nowMs(), random: realRandom });
    const claim = { code: readFakeClaimCode(api.fake), operatorCA: ca.certificate, document: DATA_DISK };
    const { json } = await (path === "/v1/enroll"
      ? api.call("POST", path, { json: claim, headers: SUCCESSOR, as: { kind: "unclaimed" } })
      : node.post(path, { document: DATA_DISK }));
    expect(json["boundDisks"]).toContain("/dev/sdb (no model, serial A, 16 GiB): data disk data at /srv/data; blank");
    node.connect("S B:archive A");
    expect(await node.firstBoot()).toContain("is not the disk that was confirmed");
  });

  test("runs unattended if the node found it by itself", async () => {
    const node = await startLiveMachine("S A:old");
    node.machine.host.put(firstBootPaths.config, BY_SERIAL);
    expect(await node.firstBoot()).toBe("done");
  });

  test("wipes no disk by its kernel name if the node found it by itself", async () => {
    const node = await startLiveMachine("S A:old");
    node.machine.host.put(firstBootPaths.config, DATA_DISK);
    expect(await node.firstBoot()).toContain("wipe would erase that disk");
    expect(node.writes()).toEqual([]);
  });
});

describe("a stale plan is refused", () => {
  const STALE = { status: 412, json: { reason: "changed-in-between" } };

  test.each(["T A", "S B", "S A:archive", "S"])("if the disks S and A have become %s", async (after) => {
    const node = await startLiveMachine("S A");
    const plan = await node.plan(DATA_DISK);
    node.connect(after);
    expect(await node.post("/v1/config", { ...plan, secrets: { token: "x" } })).toMatchObject(STALE);
    expect([node.machine.host.paths("/etc/corium"), node.api.pokes.count]).toEqual([[], 0]);
  });

  test("if another document has arrived, and after the node has entered service", async () => {
    const node = await startLiveMachine("S A");
    const plan = await node.plan(DATA_DISK);
    await node.confirm(INSTALL);
    expect(await node.post("/v1/config", plan)).toMatchObject(STALE);
    expect(await node.firstBoot()).toBe("done");
    expect(await node.post("/v1/config", plan)).toMatchObject(STALE);
  });

  test("if the node enters service while its disks are inspected", async () => {
    const node = await startLiveMachine("S A");
    await node.confirm(INSTALL);
    Object.assign(node.api.services, { planFirstBoot: () => node.firstBoot().then(() => ({ disks: [] })) });
    expect(await node.post("/v1/config", { document: DATA_DISK })).toMatchObject(STALE);
  });

  test("if the disk that the console offered has other contents", async () => {
    const node = await startLiveMachine("S:old");
    const [offer] = ((await node.api.call("GET", "/v1/install")).json as unknown as InstallOffersAnswer).disks;
    const body = { disk: offer?.ref, wipe: true, confirmations: [offer?.confirmation] };
    node.connect("S:archive");
    expect(await node.post("/v1/install", body)).toMatchObject(STALE);
    node.connect("S:old");
    expect((await node.post("/v1/install", body)).status).toBe(200);
  });
});

test("the console must also confirm the data disks that the existing document erases", async () => {
  const node = await startLiveMachine("S A:old B:archive");
  node.api.own = { kind: "found", text: BY_SERIAL, origin: "a seed" };
  const { disks } = (await node.api.call("GET", "/v1/install")).json as unknown as InstallOffersAnswer;
  expect(disks.map(({ isWipedByDocument }) => isWipedByDocument)).toEqual([undefined, true, undefined]);
  const [system, data] = disks.map(({ confirmation }) => confirmation);
  expect((await node.post("/v1/install", { disk: { serial: "S" }, confirmations: [system] })).status).toBe(412);
  expect((await node.post("/v1/install", { disk: { serial: "S" }, confirmations: [system, data] })).status).toBe(200);
  node.connect("S A:other B:archive");
  expect(await node.firstBoot()).toContain("confirmed");
});
