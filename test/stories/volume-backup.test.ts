/** Tests how volume backups are started and reported. test/volume-backup/ tests the unit's work, which is faked here. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { publishKeptVolumes } from "../../k0s/volumes/keep/node-annotation.ts";
import { ok } from "../../lib/core/result.ts";
import { runScheduledBackup } from "../../supervisor/backup/operation.ts";
import { takeVolumeTask, VOLUME_BACKUP_UNIT } from "../../supervisor/backup/volume-requests.ts";
import { formatPrometheusMetrics } from "../../supervisor/server/metrics.ts";
import { updateVolumeBackupRecord } from "../../supervisor/volume-backup/records.ts";
import { serveAddonVolumes } from "../support/fake-addon-volumes.ts";
import { DAY_MS, installFakeBackups } from "../support/fake-backups.ts";
import { fakeHost } from "../support/fake-host.ts";
import { runCctl } from "../support/run-cctl.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(120_000);

const VOLUME = { name: "shop/db", path: "/var/lib/volumes/pvc-1_shop_db" };
const WORKER = "role: worker\njoin: {tokenFrom: {file: /t}}";

let node: StoryNode;
afterEach(() => node.close());

async function startNode(head = "role: single", volumes = ", volumes: {path: /srv/data}") {
  node = await startStoryNode();
  const operator = fakeHost({ nowMs: Date.now() });
  const cctl = (...argv: string[]) => runCctl(operator, ["--yes", ...argv]);
  await cctl("pki", "init");
  const recipient = (await cctl("backup", "key")).out.trim();
  const document = `${head}\nnode: {name: n1}\nvolumes: {}\nbackup: {enabled: true, recipients: [${recipient}]${volumes}}\n`;
  operator.put("/n.yaml", "role: single\nnode: {name: n1}\n");
  await cctl("enroll", node.address, "--code", node.code(), "--fingerprint", node.fingerprint, "--config", "/n.yaml");
  node.bootstrap(document);
  node.machine.put(`${VOLUME.path}/rows`, "1");
  const backups = installFakeBackups(node.machine, node.state);
  const unit = { runs: 0, isActive: false, isKilled: false, problem: "" };
  const { systemd } = node.machine;
  const start: typeof systemd.start = async (name) => {
    if (name !== VOLUME_BACKUP_UNIT) return systemd.start(name);
    const request = await takeVolumeTask(node.machine);
    if (!request.ok || request.value === undefined || unit.isKilled) return ok(undefined);
    unit.runs += 1;
    const at = new Date(node.machine.clock.nowMs()).toISOString();
    const outcome = { id: request.value.id, at, ...(unit.problem && { problem: unit.problem }) };
    updateVolumeBackupRecord(node.state, "/srv/data/volumes/corium", {
      passwordFile: { sha256: "", recipients: [recipient] },
      volumes: [{ ...VOLUME, good: { snapshot: "1", at, sizeBytes: 1, consistency: "paused" }, pausedMs: 1200 }],
      [request.value.task === "backup" ? "lastBackup" : "lastCheck"]: outcome,
    });
    return ok(undefined);
  };
  const status: typeof systemd.status = async (name) => {
    const found = await systemd.status(name);
    return found.ok && unit.isActive ? ok({ ...found.value, activeState: "active" }) : found;
  };
  const ports = { ...backups.ports, host: { ...node.machine, systemd: { ...systemd, start, status } } };
  Object.assign(node.services, { backups: ports });
  return { cctl, operator, backups, unit, fireTimer: () => runScheduledBackup(ports, new AbortController().signal) };
}

const readMetrics = async (): Promise<string> => formatPrometheusMetrics(await node.services.status.node());

test("names a volume that has no copy, and shows its copy after a backup", async () => {
  const { cctl, operator } = await startNode();
  expect((await cctl("status", "n1")).out).toMatch(/volumes +no backup of shop\/db\n/);
  expect(await readMetrics()).toMatch(/_backup_timestamp_seconds\{volume="shop\/db".*\} 0\n/);
  expect((await cctl("backup", "run", "n1")).out).toMatch(
    /was stored and verified[^]*shop\/db .* ago .*paused for 1.2 s/,
  );
  expect((await cctl("status", "n1")).out).toMatch(/volumes +last backup of shop\/db 20/);
  expect(await readMetrics()).toMatch(/volume_backup_ok 1\n[^]*_timestamp_seconds\{volume="shop\/db".*\} \d{10}/);
  expect(await cctl("backup", "check", "n1", "--volumes")).toMatchObject({ status: 0 });
  operator.put("/bob.key", (await generateBackupKeyPair()).key.reveal());
  expect((await cctl("backup", "check", "n1", "--volumes", "--key", "/bob.key")).err).toContain(
    "not encrypted to your",
  );
});

test("a failed cluster backup does not stop the backup of the volumes, nor the reverse", async () => {
  const { cctl, backups, unit, fireTimer } = await startNode();
  backups.refusal = "database is locked";
  expect([(await fireTimer()).ok, (await cctl("backup", "run", "n1")).status, unit.runs]).toEqual([false, 1, 2]);
  backups.refusal = undefined;
  unit.problem = "no space is left";
  expect(await cctl("backup", "run", "n1")).toMatchObject({
    status: 1,
    out: expect.stringContaining("was stored and verified"),
    err: expect.stringContaining("the volume backup failed: no space is left"),
  });
  expect((await cctl("status", "n1")).out).toContain("volume-backup: the last run failed: no space is left");
  expect(await readMetrics()).toContain("corium_volume_backup_ok 0\n");
});

test("a worker backs up only its volumes", async () => {
  const { cctl, unit, fireTimer } = await startNode(WORKER);
  expect([(await fireTimer()).ok, (await cctl("backup", "run", "n1")).status, unit.runs]).toEqual([true, 0, 2]);
  expect((await node.services.status.node()).backup).toBeUndefined();
});

test("reports a run that was killed, one that is in progress, and one that is overdue", async () => {
  const { cctl, unit } = await startNode();
  await cctl("volume", "backup", "n1");
  unit.isKilled = true;
  expect((await cctl("volume", "backup", "n1")).err).toContain("was interrupted on the node");
  updateVolumeBackupRecord(node.state, "/srv/data/volumes/corium", { unfinishedSince: "2026-01-02T03:04:05Z" });
  expect((await cctl("volume", "list", "n1")).out).toMatch(/started at 2026-01-02.* was interrupted/);
  node.machine.setNow(node.machine.clock.nowMs() + 3 * DAY_MS);
  expect(await cctl("volume", "list", "n1")).toMatchObject({ status: 1, out: expect.stringContaining("did not run") });
  unit.isActive = true;
  expect((await cctl("volume", "backup", "n1")).err).toContain("already running");
});

test("says so if the document does not back up the volumes", async () => {
  const { cctl } = await startNode("role: single", "");
  expect((await cctl("volume", "list", "n1")).out).toMatch(/shop\/db +none[^]*not backed up/);
  expect((await cctl("volume", "backup", "n1")).err).toContain("add backup.volumes");
});

test("a worker lists a kept volume for as long as it has the directory", async () => {
  const { cctl } = await startNode(WORKER);
  serveAddonVolumes(node.machine).cluster.nodes = [{ metadata: { name: "n1" } }];
  await publishKeptVolumes(node.machine, [
    { ...VOLUME, volume: "pvc-1", node: "n1", addon: "shop" },
    { name: "shop/old", path: "/var/lib/volumes/pvc-2_shop_old", volume: "pvc-2", node: "n1", addon: "shop" },
  ]);
  const { out } = await cctl("volume", "list", "n1");
  expect(out).toMatch(/shop\/db \(kept\)[^]*kubectl patch pv pvc-1/);
  expect(out).not.toContain("shop/old");
});
