/** Tests the routes that `cctl cluster recover` uses, on an in-memory controller whose two peers are gone. */
import { expect, test } from "bun:test";
import { ETCD_DATABASE_PATH } from "../../../k0s/backup.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { until } from "../../../sandbox/until.ts";
import { readRestoreRecord } from "../../../state/restored.ts";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { createBackupTestNode } from "../../../test/support/fake-backups.ts";
import { k0sError, k0sOf } from "../../../test/support/fake-k0s.ts";
import { servePeerPort } from "../../../test/support/fake-peer-port.ts";
import { buildPersistentVolume, buildPodWithClaim, serveVolumesApi } from "../../../test/support/fake-volumes-api.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { CONTROLLER, createMachine, SINGLE, THREE_CONTROLLERS } from "../../../test/support/restore-machine.ts";
import { createDecryptedBackup, packK0sArchive, uploadAndRestoreBackup } from "../../../test/support/restoring.ts";
import { decryptSampleBackup, generateBackupKeyPair } from "../../../test/support/sample-backup.ts";
import { ON_DEMAND_BACKUP_DIR } from "../../backup/model.ts";
import { createVolumePlacementWatcher } from "../../volumes/placement-watch.ts";

const { key, recipient } = await generateBackupKeyPair();
const CONTROLLERS = [1, 2, 3].map((n) => ({ name: `n${n}`, address: `192.0.2.${n}`, isSelf: n === 1 }));

/** The survivor's etcd starts to respond on its peer port after `downMs`, and never on its client port. */
async function createSurvivor({ downMs = 0, hasQuorum = false } = {}) {
  const node = createBackupTestNode(`role: controller\nbackup: {enabled: true, recipients: [${recipient}]}\n`);
  const { host, ports } = node;
  node.refusal = "unable to detect cluster status";
  if (!hasQuorum) k0sOf(host).on("etcd member-list", k0sError("etcdserver: request timed out"));
  host.put(ETCD_DATABASE_PATH, "the database");
  host.put("/var/lib/k0s/pki/ca.key", "its key");
  servePeerPort(host, () => new Map());
  const upAtMs = host.clock.monotonicMs() + downMs;
  const members = CONTROLLERS.map(({ name, address }) => ({ name, peerURLs: [`https://${address}:2380`] }));
  host.setHttp(async ({ url }) =>
    url === "https://192.0.2.1:2380/members" && host.clock.monotonicMs() >= upAtMs
      ? ok({ status: 200, url, body: Buffer.from(JSON.stringify(members)) })
      : fail("refused", "connection refused"),
  );
  const api = await fakeApi({ host, state: ports.state, backups: ports });
  const backUp = async (json: object = {}) => {
    await api.call("POST", "/v1/backup", { json });
    await until("the backup has ended", async () => ports.state.operations.running() === undefined);
    expect(host.paths().filter((path) => path.includes("backup-staging"))).toEqual([]);
    return ports.state.operations.list()[0]?.failureReason;
  };
  return { host, api, backUp };
}

test.each([false, true])("etcd decides whether there is quorum, not the peers' silence: %p", async (hasQuorum) => {
  const { api } = await createSurvivor({ hasQuorum });
  const members = CONTROLLERS.map(({ name, address, isSelf }) => ({ name, address, isSelf, isUp: isSelf }));
  expect((await api.call("GET", "/v1/restore/quorum")).json).toEqual({ hasQuorum, members });
});

test("reports the volumes and pods that it last saw while Kubernetes responded", async () => {
  const [{ api }, host] = [await createSurvivor(), fakeHost()];
  const cluster = serveVolumesApi(host, "admin");
  cluster.volumes = [buildPersistentVolume("pvc-1", "shop/db", "n2")];
  cluster.pods = [buildPodWithClaim("db-0", "shop/db"), buildPodWithClaim("db-0", "test/db")];
  const { round } = createVolumePlacementWatcher({ host, state: api.state, emit: () => {}, isNeeded: () => true });
  await round();
  cluster.isDown = true;
  await round();
  expect((await api.call("GET", "/v1/restore/quorum")).json["volumes"]).toMatchObject([
    { name: "shop/db", node: "n2", pods: ["shop/db-0"] },
  ]);
});

test("a node without etcd, or whose etcd stays down, does not claim to have lost quorum", async () => {
  const [single, down] = [await createMachine(SINGLE), await createSurvivor({ downMs: Infinity })];
  expect((await single.api.call("GET", "/v1/restore/quorum")).json).toMatchObject({ reason: "last-controller" });
  expect((await down.api.call("GET", "/v1/restore/quorum")).json).toMatchObject({ reason: "etcd" });
  expect(await down.backUp()).toContain("k0s backup failed");
});

test("a backup while k0s is held back names that as the cause, and warns against a reset", async () => {
  const { host, backUp } = await createSurvivor({ downMs: Infinity });
  await host.systemd.stop("k0scontroller.service");
  expect(await backUp()).toMatch(/k0s is not running on this node.*do not reset the node/);
});

test("a backup between two starts of k0s lists every controller and records that there was no quorum", async () => {
  const { host, backUp } = await createSurvivor({ downMs: 15_000 });
  expect(await backUp()).toBeUndefined();
  const [name = ""] = host.paths(ON_DEMAND_BACKUP_DIR);
  expect(await decryptSampleBackup({ name, bytes: host.node(name)?.content ?? new Uint8Array() }, key)).toMatchObject({
    value: { manifest: { datastore: "etcd", withoutQuorum: true, controllers: CONTROLLERS } },
  });
});

test("a scheduled backup fails without quorum", async () => {
  expect(await (await createSurvivor()).backUp({ scheduled: true })).toContain("k0s backup failed");
});

test("a database that is missing or keeps changing is not backed up", async () => {
  const { host, backUp } = await createSurvivor();
  const readChunks = host.files.readChunks.bind(host.files);
  let commits = 0;
  host.files.readChunks = (path, range) => {
    if (path === ETCD_DATABASE_PATH) host.put(path, String((commits += 1)).padEnd("the database".length));
    return readChunks(path, range);
  };
  expect(await backUp()).toContain("etcd's database changed while it was being copied");
  host.drop(ETCD_DATABASE_PATH);
  expect(await backUp()).toContain("is missing or empty");
});

test.each([false, true])(
  "a restore drops etcd's certificates only for a backup without quorum: %p",
  async (withoutQuorum) => {
    const { host, api, ended } = await createMachine(CONTROLLER);
    const [cluster, etcd] = [
      ["pki/ca.crt", "pki/ca.key"],
      ["pki/etcd/ca.key", "pki/apiserver-etcd-client.crt"],
    ];
    const names = [...cluster, ...etcd];
    const k0s = packK0sArchive(Object.fromEntries(["etcd-snapshot.db", ...names].map((name) => [name, "old"])));
    const backup = await createDecryptedBackup({ ...THREE_CONTROLLERS, withoutQuorum }, { k0s });
    const { answer } = await uploadAndRestoreBackup(api, backup);
    expect([(await ended()).phase, answer.lost.join().includes("no etcd quorum")]).toEqual([
      "succeeded",
      withoutQuorum,
    ]);
    expect(names.filter((name) => host.text(`/var/lib/k0s/${name}`) === "old")).toEqual(
      withoutQuorum ? cluster : names,
    );
    expect(readRestoreRecord(api.state.meta)?.workload?.isRecovery === true).toBe(withoutQuorum);
  },
);
