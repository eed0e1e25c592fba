// budget: 300 s
// needs: root, restic
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { unwrapOrThrowStreamError as must } from "../../lib/core/byte-stream.ts";
import { listSnapshots, restoreSnapshot } from "../../restic/calls.ts";
import { readRepositoryIdentity, readVolumeBackupRecord } from "../../supervisor/volume-backup/records.ts";
import { planVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { planOneVolume } from "../../supervisor/volume-restore/one-volume.ts";
import { planMachineRestore } from "../../supervisor/volume-restore/whole-machine.ts";
import { createVolumeNode, removeTemporaryDisks } from "./node.ts";

afterAll(removeTemporaryDisks);

test("a safety copy is restored only by its ID, and keeps the snapshot that replaces its data", async () => {
  const node = createVolumeNode({ backup: { keep: 1 } });
  const [path, document] = [node.pathOf("db"), node.document()];
  node.write("db", "good");
  expect(await node.run()).toBe("ok");
  const before = await node.status();
  const nightly = before.volumes[0]?.good?.snapshot ?? "";
  node.write("db", "broken");
  expect(await node.run("copy", { paths: [path], held: [nightly], isSafety: true })).toBe("ok");
  expect(await node.status()).toEqual(before);
  const { lastCopy } = readVolumeBackupRecord(node.state, must(planVolumeTask(node.state)).location);
  const safety = lastCopy?.volumes[0]?.good?.snapshot ?? "";

  const { name = "", password = "" } = readRepositoryIdentity(node.state) ?? {};
  const request = { target: "shop/db", passwords: { [name]: password }, clusterId: "1" };
  const hint = expect.stringContaining(`--snapshot ${safety.slice(0, 8)}`);
  const byDefault = { items: [{ snapshot: { id: nightly } }], warnings: [hint] };
  expect(must(await planOneVolume(node.ports, document, request))).toMatchObject(byDefault);
  const scope = { cluster: document.cluster.name, nodes: [name.slice(0, -13)], otherNodes: [], volumes: [path] };
  const blank = createVolumeNode({}, node.disk);
  const machine = { ...request, document: blank.document(), scope, mode: "all", stage: "preview" } as const;
  expect(must(await planMachineRestore(blank.ports, machine))).toMatchObject(byDefault);
  const [named] = must(await planOneVolume(node.ports, document, { ...request, snapshot: safety })).items;
  expect(named?.snapshot).toMatchObject({ id: safety, name: "shop/db", isSafetyCopy: true });

  node.write("db", "later");
  expect(await node.run()).toBe("ok");
  expect(await node.restoreRows("db")).toEqual(["later", "good"]);
  for (const repository of await node.openAll()) {
    const copy = must(await listSnapshots(node.host, repository)).find(({ id }) => id === safety);
    // 0.2.2 restores and deletes only the snapshots that have one of these tags.
    expect(copy?.tags.filter((tag) => /^(?:volume|directory)=/.test(tag))).toEqual([]);
    const restored = copy && must(await restoreSnapshot(node.host, repository, copy, `${node.root}/out`));
    expect(readFileSync(`${restored}/rows`, "utf8")).toBe("broken");
  }
}, 300_000);
