import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { recordUnfenceTime } from "../../state/restored.ts";
import { createFakeResticNode, FAKE_DESTINATION, FAKE_VOLUME } from "../../test/support/fake-restic.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { fenceFilePath } from "../node/lifecycle/fence-file.ts";
import { createRestoreFenceWatcher } from "../restore/fence-watch.ts";
import { fenceController } from "../restore/fence.ts";
import { readRepositoryIdentity } from "./records.ts";
import { planVolumeTask } from "./run-task.ts";
import { createVolumeBackupStatusReader, findVolumeBackupProblems } from "./status.ts";
import { recordTakeover } from "./takeovers.ts";

const OTHER = "n1-aaaaaaaaaaaa";
const SCOPE = { cluster: "corium", clusterId: "own", nodes: ["n1"], otherNodes: [] };

async function createNode() {
  const node = await createFakeResticNode();
  const { host, state } = node;
  host.programs.set("systemd-analyze", () => "Next elapse: Thu 2099-01-01 00:00:00 UTC");
  const ports = { host, state, paths: nodePaths(), openBucket: openS3Bucket };
  const { document } = unwrap(planVolumeTask(state));
  const listTakeovers = () => host.paths(FAKE_DESTINATION).filter((path) => path.includes("/takeover-"));
  return {
    ...node,
    listTakeovers,
    readTakeover: async () => JSON.parse(unwrap(await host.files.readText(listTakeovers()[0] ?? ""))) as unknown,
    takeOver: (isReachable = true) => recordTakeover(ports, isReachable ? document : undefined, SCOPE, []),
    /** Has another machine take over from this one, `laterMs` from now. */
    replace(laterMs = 0): void {
      const [at, predecessors] = [new Date(host.clock.nowMs() + laterMs), [readRepositoryIdentity(state)?.name ?? ""]];
      const takeover = { id: "a".repeat(12), at, sequence: 1, nodes: ["n1"], predecessors, repository: OTHER };
      host.put(`${FAKE_DESTINATION}/takeover-${takeover.id}.json`, JSON.stringify(takeover));
    },
    async listProblems() {
      const status = await createVolumeBackupStatusReader(ports)(document);
      return findVolumeBackupProblems(status).map(({ code }) => code);
    },
  };
}

test("a fenced node makes no copy and deletes none", async () => {
  const node = await createNode();
  await node.backUp();
  const before = node.listSnapshots();
  node.host.put(fenceFilePath(nodePaths()), "");
  expect(await node.backUp()).toMatchObject({ error: { code: "fenced" } });
  expect(node.listSnapshots()).toEqual(before);
});

test("a restore names the repositories of its own cluster and machine at the destination", async () => {
  const node = await createNode();
  node.addCopy("a", [], { sequence: 4, clusterId: "own" });
  node.addCopy("b", [], { sequence: 5, clusterId: "other" });
  node.host.put(`${FAKE_DESTINATION}/password-n2-cccccccccccc.age`, "");
  await node.takeOver();
  expect(await node.readTakeover()).toMatchObject({ sequence: 5, predecessors: [OTHER] });
});

test("a rehearsal records no takeover", async () => {
  const node = await createNode();
  node.state.meta.set("restored", JSON.stringify({ rehearsal: {} }));
  await node.takeOver();
  expect([node.listTakeovers(), node.state.meta.get("volume-takeover")]).toEqual([[], undefined]);
});

test("the first run records the takeover of a restore that did not read the destination", async () => {
  const node = await createNode();
  node.addCopy("a", [], { sequence: 4 });
  await node.takeOver(false);
  await node.backUp();
  const repository = readRepositoryIdentity(node.state)?.name;
  expect(await node.readTakeover()).toMatchObject({ sequence: 4, predecessors: [OTHER], repository });
});

test("a machine that was replaced before its first run does not take over from its successor", async () => {
  const node = await createNode();
  await node.takeOver(false);
  node.replace(1000);
  await node.backUp();
  expect(node.listTakeovers()).toHaveLength(1);
});

test("a replaced machine goes on copying, but reports its successor and deletes nothing", async () => {
  const node = await createNode();
  await node.backUp();
  node.replace();
  expect(await node.backUp()).toMatchObject({ ok: true });
  expect([node.listSnapshots().length, await node.listProblems()]).toEqual([2, ["volumes-taken-over"]]);
});

test("the successor reports a replaced machine until that has stopped copying", async () => {
  const node = await createNode();
  node.addCopy("a", [], { sequence: 1 });
  await node.takeOver();
  const runAndListProblems = () => node.backUp().then(() => node.listProblems());
  expect(await runAndListProblems()).toEqual([]);
  node.addCopy("a", [], { sequence: 3 });
  expect([await runAndListProblems(), await runAndListProblems()]).toEqual([["volumes-copied-twice"], []]);
});

test.each([
  ["takes the volumes back", -1000, []],
  ["does not overrule a later restore", 1000, ["volumes-taken-over"]],
] as const)("unfencing %s", async (_, laterMs, problems) => {
  const node = await createNode();
  await node.backUp();
  node.replace(laterMs);
  node.state.meta.set("in-service-at-ms", "0");
  recordUnfenceTime(node.state.meta, node.host.clock.nowMs(), 1);
  await node.backUp();
  expect(await node.listProblems()).toEqual([...problems]);
});

test.each([true, false])("unfencing is recorded before k0s starts (destination works: %p)", async (isWorking) => {
  const node = await createNode();
  const { host, state, api } = node;
  await node.backUp();
  node.replace(-1000);
  state.meta.set("in-service-at-ms", "0");
  const ports = { host, state, paths: api.services.paths, emit() {}, document: () => undefined };
  await fenceController(ports, { by: "n2", restoredAtMs: 1 });
  Object.assign(api.services, { standDown: createRestoreFenceWatcher(ports) });
  const recordsAtStart: number[] = [];
  host.systemd.start = async () => (recordsAtStart.push(node.listTakeovers().length), ok(undefined));
  const write = host.files.write.bind(host.files);
  host.files.write = async (path, ...rest) =>
    isWorking || !path.startsWith(FAKE_DESTINATION) ? write(path, ...rest) : fail("EIO", "disk I/O error");
  const { status, json } = await api.call("POST", "/v1/restore/overrule", { json: {} });
  expect([status, recordsAtStart, "notRecorded" in json]).toEqual([202, [isWorking ? 2 : 1], !isWorking]);
  host.files.write = write;
  await node.backUp();
  expect([node.listTakeovers().length, await node.listProblems()]).toEqual([2, []]);
});

test("the restore of one volume is refused while its copies have forked", async () => {
  const node = await createNode();
  await node.backUp();
  node.replace();
  const id = node.addCopy("a", ["sequence=2"], { sequence: 2 });
  await node.backUp();
  const restore = async (query: string, body: object = {}) => {
    const json = { target: FAKE_VOLUME, passwords: node.passwords(), overwrite: true, ...body };
    return (await node.api.call("POST", `/v1/volume-restore${query}`, { json })).json;
  };
  expect(await restore("")).toMatchObject({ reason: "restore-conflict" });
  const chosen = id.slice(0, 8);
  expect(await restore("?dryRun=true", { prefer: { "shop/db": chosen } })).toMatchObject({
    items: [{ snapshot: { id } }],
    conflicts: [{ chosen }],
  });
});
