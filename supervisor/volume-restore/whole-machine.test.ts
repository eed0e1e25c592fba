import { expect, test } from "bun:test";
import { formatVolumeRestoreItem } from "../../api/messages/volume-restore.ts";
import type { VolumePromise } from "../../api/volume-restore.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { FAKE_VOLUME, createFakeResticNode } from "../../test/support/fake-restic.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { type DataOrigin, forgetDataOrigin, readDataOrigin, writeDataOrigin } from "../volume-backup/origin.ts";
import { planVolumeTask } from "../volume-backup/run-task.ts";
import type { MachineRestoreRequest } from "./inspect-directory.ts";
import { checkPromises, listPromises } from "./promises.ts";
import { listRehearsalDirectories } from "./rehearsal-data.ts";
import { executeMachineRestore, planMachineRestore } from "./whole-machine.ts";

const SCOPE = { cluster: "corium", nodes: ["n1"], otherNodes: [], volumes: [FAKE_VOLUME] };

/** A machine whose disk has survived with a volume that it has copied once, and has written to since. */
async function createSurvivor() {
  const node = await createFakeResticNode();
  const { host, state } = node;
  const backUp = async (): Promise<void> => {
    unwrap(await node.backUp());
    host.put(`${FAKE_VOLUME}/rows`, `${host.text(`${FAKE_VOLUME}/rows`)}, and more`);
  };
  await backUp();
  const ports = { host, state, paths: nodePaths(), openBucket: openS3Bucket };
  const clusterId = (await readDataOrigin(host, FAKE_VOLUME))?.clusterId;
  const toRequest = (changes: Partial<MachineRestoreRequest>): MachineRestoreRequest => {
    const { document } = unwrap(planVolumeTask(state));
    return {
      document,
      scope: { ...SCOPE, clusterId },
      mode: "all",
      stage: "first-boot",
      passwords: node.passwords(),
      ...changes,
    };
  };
  const plan = async (changes: Partial<MachineRestoreRequest> = {}) => planMachineRestore(ports, toRequest(changes));
  return {
    ...node,
    backUp,
    plan,
    describe: async (changes: Partial<MachineRestoreRequest> = {}): Promise<string> => {
      const { items, conflicts = [], warnings } = unwrap(await plan(changes));
      const sides = conflicts.flatMap((conflict) => conflict.sides);
      return [
        ...items.map((item) => formatVolumeRestoreItem(item, "planned")),
        ...sides.map(({ id, description, instead = "" }) => `${id}: ${description} ${instead}`),
        ...warnings,
      ].join("\n");
    },
    execute: async (changes: Partial<MachineRestoreRequest> = {}) =>
      executeMachineRestore(ports, toRequest(changes), unwrap(await plan(changes)), () => undefined),
    configure(volumes: object, more: object = {}): void {
      const document = JSON.parse(state.baseline.get()?.document.text ?? "") as { backup: { volumes: object } };
      Object.assign(document.backup.volumes, volumes);
      recordBaseline(state, JSON.stringify({ ...document, ...more }));
    },
    loseVolume: () => host.files.remove(FAKE_VOLUME, { recursive: true }),
  };
}

test("the disk from which the newest copy was made is kept, unless a choice names its claim", async () => {
  const { describe } = await createSurvivor();
  const kept = /^shop\/db: kept as it is, because the data on the machine continues the copy of [^\n]*$/;
  expect(await describe()).toMatch(kept);
  expect(await describe({ prefer: { "*": "backup" } })).toMatch(kept);
  expect(await describe({ prefer: { "shop/db": "backup" } })).toMatch(/REPLACING[^]*disk: .*continues snapshot/);
});

test("a disk is not kept in silence once another machine has made a newer copy, whatever its date", async () => {
  const node = await createSurvivor();
  node.addCopy("b", ["sequence=2"], { sequence: 2 });
  expect(await node.describe()).toMatch(/UNDECIDED[^]*disk: .*continues another copy[^]*backup: the copy of 2020/);
  expect(await node.execute()).toMatchObject({ error: { code: "restore-conflict" } });
  expect(await node.execute({ prefer: { "*": "disk" } })).toMatchObject({ value: { items: [{ action: "keep" }] } });
  expect(await node.describe({ stage: "in-service" })).not.toContain("UNDECIDED");
});

test("an earlier state of the machine's own disk is a conflict", async () => {
  const node = await createSurvivor();
  const [path = ""] = node.host.paths().filter((each) => each.includes(".corium-origin/"));
  const earlier = node.host.text(path) ?? "";
  await node.backUp();
  node.host.put(path, earlier);
  expect(await node.describe()).toContain("UNDECIDED");
});

test.each<[string, Omit<DataOrigin, "snapshot"> | undefined, RegExp]>([
  ["an earlier restore", { by: "restore" }, /continues the copy/],
  ["this restore", { by: "restore", restoreId: "this" }, /already restored/],
  ["a rehearsal", { by: "rehearsal", restoreId: "this" }, /UNDECIDED[^]*REHEARSAL/],
  ["another cluster", { by: "restore", clusterId: "theirs" }, /UNDECIDED[^]*ANOTHER CLUSTER/],
  ["an older release", undefined, /UNDECIDED[^]*unknown origin/],
])("the plan names data that %s has left", async (_, origin, expected) => {
  const { host, describe, listSnapshots } = await createSurvivor();
  await forgetDataOrigin(host, FAKE_VOLUME);
  if (origin) await writeDataOrigin(host, FAKE_VOLUME, { ...origin, snapshot: listSnapshots()[0]?.id });
  expect(await describe({ identity: { id: "this" } })).toMatch(expected);
});

test("a rehearsal's data needs a choice even if there is no copy", async () => {
  const { host, describe } = await createSurvivor();
  const path = "/var/lib/volumes/pvc-2_shop_new";
  host.put(`${path}/rows`, "1");
  const request = { scope: { ...SCOPE, volumes: [path] } };
  expect(await describe(request)).toContain("shop/new: kept as it is");
  await writeDataOrigin(host, path, { by: "rehearsal" });
  expect(await describe(request)).toMatch(/UNDECIDED[^]*there is no copy/);
});

test("the origin of a mount point counts only for the filesystem that was copied", async () => {
  const { host, describe, backUp } = await createSurvivor();
  host.put(
    "/proc/self/mountinfo",
    `1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:2 / ${FAKE_VOLUME} rw - ext4 /dev/sdb rw\n`,
  );
  const findmnt = host.programs.get("findmnt");
  let uuid = "first";
  host.programs.set("findmnt", (...call) =>
    call[0].argv.includes("--output=UUID") ? uuid : (findmnt?.(...call) ?? ""),
  );
  await backUp();
  expect(await describe()).toContain("continues the copy");
  uuid = "second";
  expect(await describe({ prefer: { "shop/db": "backup" } })).toMatch(/UNDECIDED[^]*unknown origin[^]*wipe that disk/);
});

test("data on the disk is not kept while a repository with a newer run cannot be read", async () => {
  const node = await createSurvivor();
  node.addCopy("b", ["sequence=2"], { sequence: 2 });
  const passwords = { ...node.passwords(), [`n1-${"b".repeat(12)}`]: "" };
  expect(await node.plan({ passwords })).toMatchObject({ error: { hint: expect.stringContaining("readable") } });
});

test("the plan promises nothing about a disk that is not mounted yet", async () => {
  const node = await createSurvivor();
  node.configure({}, { disks: [{ name: "data", device: { serial: "A" }, mountPoint: "/var/lib/volumes" }] });
  expect(await node.describe({ stage: "preview" })).toMatch(/^shop\/db: the node compares its disk, once .* mounted/);
  expect(await node.describe({ stage: "preview", prefer: { "shop/db": "backup" } })).toContain("REPLACING");
});

test("the conflict about an excluded claim offers the data on a disk that is not mounted yet", async () => {
  const node = await createSurvivor();
  const disks = [{ name: "data", device: { serial: "A" }, mountPoint: "/var/lib/volumes" }];
  node.configure({ exclude: ["shop/db"] }, { disks });
  expect(await node.describe({ stage: "preview" })).toMatch(/\nfile: .*\nbackup: .*\ndisk: the data on the disk/);
  expect(await node.describe({ stage: "preview", prefer: { "shop/db": "disk" } })).toStartWith("shop/db: kept");
});

test("a first boot stops where it would do something else than the plan has said", async () => {
  const node = await createSurvivor();
  const listPlanned = async () => listPromises(unwrap(await node.plan({ stage: "preview" })).items);
  const expectStop = async (promises: readonly VolumePromise[], detail: RegExp) =>
    expect(await node.execute({ promises })).toMatchObject({ error: { details: [expect.stringMatching(detail)] } });
  const toKeep = await listPlanned();
  await node.loseVolume();
  await expectStop(toKeep, /will be restored.*the plan had the data on the disk/);
  const toRestore = await listPlanned();
  node.host.put(`${FAKE_VOLUME}/rows`, "1");
  await expectStop(toRestore, /kept as it is.*the plan had snapshot/);
  await node.loseVolume();
  await expectStop([{ path: FAKE_VOLUME, snapshot: "deadbeef", sequence: 2 }], /the plan had snapshot deadbeef/);
  node.addCopy("b", ["sequence=2"], { sequence: 2 });
  expect(checkPromises(toRestore, unwrap(await node.plan())).ok).toBe(true);
});

test("a rehearsal marks what it creates and what it finds, and its reset deletes only the former", async () => {
  const { host, state, execute } = await createSurvivor();
  const created = "/var/lib/volumes/pvc-2_shop_new";
  unwrap(await execute({ identity: { isRehearsal: true }, scope: { ...SCOPE, volumes: [FAKE_VOLUME, created] } }));
  expect([await readDataOrigin(host, FAKE_VOLUME), await readDataOrigin(host, created)]).toEqual([
    { by: "rehearsal", isKept: true },
    { by: "rehearsal" },
  ]);
  const { document } = unwrap(planVolumeTask(state));
  expect(await listRehearsalDirectories(host, document, {})).toMatchObject([{ path: created }]);
});

test("data without a copy that a rehearsal has kept is a conflict for every restore but that rehearsal", async () => {
  const { host, execute, describe } = await createSurvivor();
  const path = "/var/lib/volumes/pvc-2_shop_new";
  host.put(`${path}/rows`, "1");
  const [scope, identity] = [
    { ...SCOPE, volumes: [path] },
    { id: "first", isRehearsal: true },
  ];
  unwrap(await execute({ scope, identity }));
  expect(await describe({ scope, identity })).toContain("shop/new: kept as it is");
  expect(await describe({ scope, identity: { id: "second" } })).toMatch(/UNDECIDED[^]*REHEARSAL/);
});

test("a repeated first boot keeps the volume that it has created empty, although pods have written to it", async () => {
  const node = await createSurvivor();
  await node.loseVolume();
  node.configure({ exclude: ["shop/db"] });
  const request = { identity: { id: "this" }, prefer: { "shop/db": "file" } };
  unwrap(await node.execute(request));
  node.host.put(`${FAKE_VOLUME}/cache`, "1");
  expect(await node.describe(request)).toStartWith("shop/db: kept as it is");
  expect(await node.describe({ ...request, identity: { id: "next" } })).toMatch(/UNDECIDED[^]*created empty/);
});

test("an excluded claim with a copy needs a choice, until a later run has excluded it too", async () => {
  const node = await createSurvivor();
  node.host.put("/var/lib/volumes/pvc-2_shop_log/rows", "1");
  await node.loseVolume();
  // This run lacks the claim, as one does that is interrupted before it.
  await node.backUp();
  await node.loseVolume();
  node.configure({ exclude: ["shop/d*"] });
  expect(await node.describe()).toMatch(/UNDECIDED.*\nfile: .*\nbackup: the copy of/);
  expect(await node.describe({ prefer: { "*": "file" } })).toContain("WITHOUT DATA");
  expect(await node.describe({ prefer: { "*": "backup" } })).toContain("will be restored");
  await node.backUp();
  await node.loseVolume();
  expect(await node.describe()).toMatch(/^shop\/db: .*WITHOUT DATA.*\n.*later backups left it out/);
  expect(await node.describe({ prefer: { "shop/db": "backup" } })).toContain("will be restored");
});
