/** PostgreSQL in a claim on a given node, with a client that keeps committing numbered rows. */
import { expect } from "bun:test";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { eventually } from "../harness/eventually.ts";

/** The rows from 1 to `last`, and a hash of their contents. */
export interface CommittedRows {
  readonly last: number;
  readonly digest: string;
}

const MIN_ROWS = 100;

/** A row's body is random, so a database that starts empty cannot reproduce lost rows. */
const SERVER = `trap 'pg_ctl stop -m fast; exit' TERM
[ -e "$PGDATA/PG_VERSION" ] || initdb --data-checksums --no-sync
chmod 700 "$PGDATA"
postgres -c shared_buffers=16MB -c unix_socket_directories=/tmp &
until psql -c 'CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, body text)'; do sleep 1; done
while sleep 0.2; do echo 'INSERT INTO orders (body) VALUES (repeat(md5(random()::text), 50));'; done | psql -q &
wait`;

export function renderPostgresManifest(node: string): string {
  const name = `db-${node}`;
  const [metadata, labels] = [{ name, namespace: "default" }, { app: name }];
  const env = Object.entries({ PGDATA: "/data/pg", PGHOST: "/tmp" }).map(([key, value]) => ({ name: key, value }));
  const container = {
    name: "postgres",
    image: "docker.io/library/postgres:15",
    command: ["sh", "-c", SERVER],
    env,
    readinessProbe: { exec: { command: ["pg_isready"] }, timeoutSeconds: 5 },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const pod = {
    nodeSelector: { "kubernetes.io/hostname": node },
    securityContext: { runAsUser: 999, runAsGroup: 999 },
    containers: [container],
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
async function query(controller: ContainerNode, node: string, sql: string): Promise<string> {
  const argv = ["exec", `deployment/db-${node}`, "--", "psql", "-Atc", sql];
  return eventually(`the database on ${node} to return a row`, async () => {
    const row = (await controller.kubectl(argv)).trim();
    expect(row).not.toBe("");
    return row;
  });
}

const selectDigest = (last: number): string =>
  `SELECT count(*), md5(string_agg(body, '' ORDER BY id)) FROM orders WHERE id <= ${last}`;

export async function readCommittedRows(controller: ContainerNode, node: string): Promise<CommittedRows> {
  const last = Number(await query(controller, node, `SELECT max(id) FROM orders HAVING max(id) >= ${MIN_ROWS}`));
  expect(last).toBeGreaterThanOrEqual(MIN_ROWS);
  return { last, digest: await query(controller, node, selectDigest(last)) };
}

export async function expectRowsKept(controller: ContainerNode, node: string, rows: CommittedRows): Promise<void> {
  expect([node, await query(controller, node, selectDigest(rows.last))]).toEqual([node, rows.digest]);
  process.stdout.write(`${node} has all ${rows.digest.split("|")[0]} rows that were committed before the backup\n`);
}
