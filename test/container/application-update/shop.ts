/** The site that runs the shop: its cluster file, its secrets, and the data that its pods see. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { VolumeSnapshotsAnswer } from "../../../api/volume-restore.ts";
import { type CctlRun, startCctl } from "../cluster-file/run.ts";
import { CLUSTER_APPLY } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { prepareBackupBlock } from "../dead-site/bucket.ts";
import {
  type CommittedRows,
  expectRowsKept,
  preparePostgresBundle,
  queryDatabase,
  readCommittedRows,
  type TestDatabase,
} from "../dead-site/postgres.ts";
import { eventually } from "../harness/eventually.ts";
import { CONTROLLER, packShopChart, SHOP, type ShopVersion, WORKER } from "./chart.ts";

export const DATABASE_CLAIM = `${SHOP}/data-db-0`;
export const UPLOADS_CLAIM = `${SHOP}/uploads`;
export const CLAIM_NODES = { [DATABASE_CLAIM]: WORKER, [UPLOADS_CLAIM]: CONTROLLER };
export const DATABASE_PASSWORD = "db-5e1f07c2a9";
export const MAIL_TOKEN = "mail-83b6d40e71";

/** What the cluster file says. */
export interface ShopSettings {
  readonly version: ShopVersion;
  readonly uploadsSize: string;
  /** The value of `backup.volumes`. Without it, the file has no `backup`. */
  readonly volumeBackup: object | undefined;
  /** The stack `mail` holds one Secret. */
  readonly hasMailStack: boolean;
}

export interface ShopData {
  readonly rows: CommittedRows;
  /** The hash and the name of each uploaded file. */
  readonly files: string;
}

export interface Shop {
  readonly site: LifeSite;
  readonly database: TestDatabase;
  /** Writes the cluster file and the chart, and starts `cctl cluster apply` with these flags. */
  readonly startApply: (settings: ShopSettings, ...flags: readonly string[]) => Promise<CctlRun>;
  readonly kubectl: (...args: readonly string[]) => Promise<string>;
}

function writeSecrets(directory: string): void {
  const metadata = { name: "mail", namespace: "default" };
  const mail = { apiVersion: "v1", kind: "Secret", metadata, stringData: { token: MAIL_TOKEN } };
  const secrets = { "shop-values": `password: ${DATABASE_PASSWORD}\n`, mail: JSON.stringify(mail) };
  for (const [name, content] of Object.entries(secrets))
    writeFileSync(join(directory, "secrets", name), content, { mode: 0o600 });
}

/** Boots and claims the machines, and installs nothing. `bucketPort` is on the host's loopback interface. */
export async function prepareShop(site: LifeSite, bucketPort: number): Promise<Shop> {
  const { operator } = site.lab;
  const machines = [
    { name: CONTROLLER, number: 11, role: "controller+worker" },
    { name: WORKER, number: 21, role: "worker" },
  ] as const;
  await site.bootAndClaim(machines);
  const images = [preparePostgresBundle(operator)];
  const backup = await prepareBackupBlock(operator, bucketPort);
  writeSecrets(operator.directory);
  const controller = site.node(CONTROLLER);

  async function writeFiles({ version, uploadsSize, volumeBackup, hasMailStack }: ShopSettings): Promise<void> {
    const chart = await packShopChart(version);
    writeFileSync(join(operator.directory, chart.addon.chart), chart.bytes);
    const values = { values: { uploadsSize }, valuesFrom: { file: "/etc/corium/secrets/shop-values" } };
    const mail = { name: "mail", files: [{ name: "mail.yaml", contentFrom: { file: "/etc/corium/secrets/mail" } }] };
    site.writeFile(machines, {
      all: {
        cluster: { name: "demo" },
        volumes: {},
        images,
        backup: volumeBackup ? { ...backup, volumes: volumeBackup } : { enabled: false },
      },
      controllers: {
        ha: undefined,
        // With etcd, k0s waits a minute for its leader lease after each change of an add-on.
        storage: { type: "sqlite" },
        addons: [{ ...chart.addon, namespace: SHOP, timeout: "4m", ...values }],
        manifests: hasMailStack ? [mail] : undefined,
      },
    });
  }

  return {
    site,
    database: { controller, namespace: SHOP, workload: "statefulset/db" },
    async startApply(settings, ...flags) {
      await writeFiles(settings);
      return startCctl(operator, [...CLUSTER_APPLY, ...flags]);
    },
    kubectl: async (...args) => (await controller.kubectl(args)).trim(),
  };
}

function runInWebPod(shop: Shop, script: string): Promise<string> {
  const argv = ["exec", "-n", SHOP, "deployment/web", "--", "sh", "-c", script];
  return eventually("the web pod to run a command", () => shop.kubectl(...argv));
}

export const readRunningVersion = (shop: Shop): Promise<string> => runInWebPod(shop, "echo $VERSION");

export const readFiles = (shop: Shop): Promise<string> =>
  runInWebPod(shop, "cd /uploads && echo files: && find . -type f -exec md5sum {} + | sort");

/** Uploads a new file, so that the data differs from that of every earlier copy, and returns the data. */
export async function addData(shop: Shop): Promise<ShopData> {
  const name = crypto.randomUUID();
  await runInWebPod(shop, `head -c 4096 /dev/urandom >/uploads/${name} && echo written`);
  const [rows, files] = await Promise.all([readCommittedRows(shop.database), readFiles(shop)]);
  expect(files).toContain(name);
  return { rows, files };
}

export async function expectShop(shop: Shop, version: ShopVersion, { rows, files }: ShopData): Promise<void> {
  const [running, found] = await Promise.all([readRunningVersion(shop), readFiles(shop)]);
  expect({ version: running, files: found }).toEqual({ version, files });
  await expectRowsKept(shop.database, rows);
}

export async function countMigrationRuns({ database }: Shop, version: ShopVersion): Promise<number> {
  return Number(await queryDatabase(database, `SELECT count(*) FROM migration_runs WHERE version = '${version}'`));
}

/** Returns the IDs of a claim's good copies, newest first. */
export async function listCopies({ site }: Shop, claim: keyof typeof CLAIM_NODES): Promise<readonly string[]> {
  const json = await site.lab.operator.must(["volume", "snapshots", CLAIM_NODES[claim], claim, "--output", "json"]);
  return (JSON.parse(json) as VolumeSnapshotsAnswer).snapshots.map(({ id }) => id);
}
