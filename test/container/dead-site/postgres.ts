/** PostgreSQL in a claim on a given node, with a client that keeps committing numbered rows. */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { sha256Of } from "../../../lib/core/sha256.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import type { TestCctlUser } from "../../../sandbox/qemu/node.ts";
import { getFileBesideBundle } from "../../runner/needs.ts";
import { eventually } from "../harness/eventually.ts";

export interface TestDatabase {
  /** The node that runs kubectl. */
  readonly controller: ContainerNode;
  /** `KIND/NAME`, as kubectl takes it. */
  readonly workload: string;
  readonly namespace?: string;
}

/** The rows from 1 to `last`, and a hash of their contents. */
export interface CommittedRows {
  readonly last: number;
  readonly digest: string;
}

export const POSTGRES_IMAGE = "docker.io/library/postgres:15";
/** This path is relative to the operator's directory. */
export const POSTGRES_BUNDLE = "images/postgres.tar";

const MIN_ROWS = 100;

/**
 * A row's body is random, so a database that starts empty cannot reproduce lost rows. Other pods can log in only if
 * PGPASSWORD is set.
 */
const SERVER = `trap 'pg_ctl stop -m fast; exit' TERM
[ -e "$PGDATA/PG_VERSION" ] || initdb --data-checksums --no-sync
chmod 700 "$PGDATA"
echo 'local all all trust\nhost all all all scram-sha-256' >"$PGDATA/pg_hba.conf"
postgres -c 'listen_addresses=*' -c shared_buffers=16MB -c unix_socket_directories=/tmp &
until psql -c 'CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, body text)'; do sleep 1; done
[ -z "$PGPASSWORD" ] || psql -c "ALTER ROLE postgres PASSWORD '$PGPASSWORD'"
while sleep 0.2; do echo 'INSERT INTO orders (body) VALUES (repeat(md5(random()::text), 50));'; done | psql -q &
wait`;

/** Puts the image bundle where `cctl cluster apply` finds it, and returns its entry for the document's `images`. */
export function preparePostgresBundle({ directory }: TestCctlUser): object {
  const bundle = getFileBesideBundle("postgres-image.tar");
  mkdirSync(join(directory, "images"));
  symlinkSync(bundle, join(directory, POSTGRES_BUNDLE));
  return { name: "postgres", sha256: sha256Of(readFileSync(bundle)) };
}

/** Returns the spec of the database's pod. The caller adds its volume, `data`. */
export function buildPostgresPod(node: string, moreEnv: readonly object[] = []): object {
  const env = Object.entries({ PGDATA: "/data/pg", PGHOST: "/tmp" }).map(([key, value]) => ({ name: key, value }));
  const container = {
    name: "postgres",
    image: POSTGRES_IMAGE,
    command: ["sh", "-c", SERVER],
    env: [...env, ...moreEnv],
    readinessProbe: { exec: { command: ["pg_isready"] }, timeoutSeconds: 5 },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  return {
    nodeSelector: { "kubernetes.io/hostname": node },
    securityContext: { runAsUser: 999, runAsGroup: 999 },
    containers: [container],
  };
}

/** A pod that is not tied to its node can also run in a rehearsal. */
export function renderPostgresManifest(node: string, { isTiedToNode = true } = {}): string {
  const name = `db-${node}`;
  const [metadata, labels] = [{ name, namespace: "default" }, { app: name }];
  const pod = {
    ...buildPostgresPod(node),
    ...(!isTiedToNode && { nodeSelector: {} }),
    volumes: [{ name: "data", persistentVolumeClaim: { claimName: name } }],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const template = { metadata: { labels }, spec: pod };
  const deployment = { strategy: { type: "Recreate" }, selector: { matchLabels: labels }, template };
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: deployment },
  ]
    .map((object) => `---\n${JSON.stringify(object)}\n`)
    .join("");
}

/** Waits until the query returns a row. */
export async function queryDatabase(
  { controller, workload, namespace = "default" }: TestDatabase,
  sql: string,
): Promise<string> {
  const argv = ["exec", "-n", namespace, workload, "--", "psql", "-Atc", sql];
  return eventually(`${workload} to return a row`, async () => {
    const row = (await controller.kubectl(argv)).trim();
    expect(row).not.toBe("");
    return row;
  });
}

/** Returns the number of rows up to `last`, and a hash of their contents. */
export const readRowsDigest = (database: TestDatabase, last: number): Promise<string> =>
  queryDatabase(database, `SELECT count(*), md5(string_agg(body, '' ORDER BY id)) FROM orders WHERE id <= ${last}`);

export async function readCommittedRows(database: TestDatabase): Promise<CommittedRows> {
  const last = Number(await queryDatabase(database, `SELECT max(id) FROM orders HAVING max(id) >= ${MIN_ROWS}`));
  expect(last).toBeGreaterThanOrEqual(MIN_ROWS);
  return { last, digest: await readRowsDigest(database, last) };
}

export async function expectRowsKept(database: TestDatabase, rows: CommittedRows): Promise<void> {
  const { workload } = database;
  expect([workload, await readRowsDigest(database, rows.last)]).toEqual([workload, rows.digest]);
  process.stdout.write(`${workload} has all ${rows.digest.split("|")[0]} rows that were committed earlier\n`);
}
