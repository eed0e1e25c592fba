import { describe, expect, test } from "bun:test";
import { evaluateMachineHealth } from "../../cctl/documents/health.ts";
import { formatVolumeList } from "../../cctl/output/volume-backup.ts";
import { createInMemoryState } from "../../state/open.ts";
import { buildPersistentVolume, buildPodWithClaim, serveVolumesApi } from "../../test/support/fake-volumes-api.ts";
import {
  VOLUMES_ON_DISK,
  WORKER_FIELDS,
  buildNodeDocument,
  formatNodeDocument,
} from "../../test/support/local-volumes.ts";
import { createStatusTestHost, createTestStatusService, markBootstrapped } from "../../test/support/status-fixture.ts";
import { createMissingVolumeWatcher } from "./missing-watch.ts";

const PATH = "/var/lib/volumes/pvc-1_shop_db";

/** The claim shop/db is bound to the node and has a pod, but no directory. */
function createNode(role: "single" | "worker", more: object = {}) {
  const fields = { ...(role === "worker" && WORKER_FIELDS), volumes: {}, backup: { enabled: false }, ...more };
  const host = createStatusTestHost({ units: { "k0sworker.service": { activeState: "active", isEnabled: true } } });
  const [state, document] = [createInMemoryState(), buildNodeDocument(fields)];
  markBootstrapped(state, formatNodeDocument(fields));
  const cluster = serveVolumesApi(host, role === "worker" ? "kubelet" : "admin");
  cluster.volumes = [buildPersistentVolume("pvc-1", "shop/db", "n1"), buildPersistentVolume("pvc-2", "shop/b", "n2")];
  cluster.pods = [buildPodWithClaim("db-0", "shop/db")];
  const { round } = createMissingVolumeWatcher({
    host,
    state,
    emit: () => {},
    document: () => document,
    node: () => ({ name: "n1" }),
  });
  const status = () => createTestStatusService(state, { host }).node();
  const listMissing = async () => (await round().then(status)).volumeBackup?.missing?.map(({ path }) => path) ?? [];
  return { host, state, document, cluster, round, status, listMissing };
}

describe.each(["single", "worker"] as const)("a %s node", (role) => {
  test("is degraded while a bound claim has no directory, and reports that once", async () => {
    const { host, state, round, status } = createNode(role);
    await round().then(round);
    const { health, volumeBackup } = await status();
    expect(health.verdict).toBe("degraded");
    expect(health.checks.filter(({ ok }) => !ok)).toMatchObject([
      { name: "disk contents", message: expect.stringContaining(`\`cctl volume restore NODE ${PATH} --empty\``) },
    ]);
    expect(formatVolumeList({ volumes: [], ...volumeBackup, isRunning: false }, 0)).toMatch(
      /shop\/db .*directory missing\n.*cctl volume restore/,
    );
    expect(state.events.last().map(({ kind }) => kind)).toEqual(["volume-missing"]);
    host.put(`${PATH}/rows`, "");
    expect((await status()).health.verdict).toBe("healthy");
  });

  test("does not take the directory of an earlier claim with the same name for the claim's own", async () => {
    const { host, listMissing } = createNode(role);
    host.put("/var/lib/volumes/pvc-0_shop_db/rows", "");
    expect(await listMissing()).toEqual([PATH]);
  });

  test("notices a directory that vanishes under a running pod", async () => {
    const { cluster, listMissing } = createNode(role);
    cluster.pods = [buildPodWithClaim("db-0", "shop/db", true)];
    expect(await listMissing()).toEqual([PATH]);
  });

  test("keeps its findings while Kubernetes is down, and drops a claim that was deleted", async () => {
    const { cluster, round, listMissing } = createNode(role);
    await round();
    cluster.isDown = true;
    expect(await listMissing()).toEqual([PATH]);
    cluster.isDown = false;
    cluster.volumes = [buildPersistentVolume("pvc-1", "shop/db", "n1", "Released")];
    expect(await listMissing()).toEqual([]);
  });

  test("sends one request for each poll while all is well", async () => {
    const { host, state, cluster, round } = createNode(role);
    host.put(`${PATH}/rows`, "");
    cluster.pods = [buildPodWithClaim("db-0", "shop/db", true)];
    await round();
    expect([state.events.last(), cluster.requests]).toEqual([[], 1]);
  });
});

test("does not advise restoring a volume whose disk is not mounted", async () => {
  const { host, state, cluster, round } = createNode("single", VOLUMES_ON_DISK);
  host.put("/proc/self/mountinfo", "");
  for (const { spec } of cluster.volumes) spec.local.path = spec.local.path.replace("/var/lib", "/srv/data");
  await round();
  expect(state.events.last()).toEqual([]);
});

test("a missing directory is only a warning for cluster apply", async () => {
  const { document, round, status } = createNode("single");
  await round();
  const node = { ...(await status()), config: { state: "in-sync", reasons: [] } } as const;
  expect(evaluateMachineHealth(node, { before: undefined, document, skip: new Set() })).toEqual({
    problems: [],
    warnings: [expect.stringContaining("shop/db")],
  });
});
