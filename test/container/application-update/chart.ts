/** The shop's chart: PostgreSQL on the worker, a pod with uploaded files on the controller, and a migration hook. */
import { packTestChart, type TestChartFile } from "../../support/chart-file.ts";
import { buildPostgresPod, POSTGRES_IMAGE } from "../dead-site/postgres.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";

export const SHOP = "shop";
export const CONTROLLER = "c1";
export const WORKER = "w1";

/** Each run of this statement changes every row again. */
const CHANGE_ROWS = "UPDATE orders SET body = body || '!'";

/** `migration` is what the pre-upgrade hook runs. Each statement commits by itself. */
const VERSIONS = {
  "1.0.0": { claim: "uploads", migration: [] },
  "2.0.0": { claim: "uploads", migration: ["CREATE TABLE IF NOT EXISTS customers (name text)"] },
  "2.1.0": { claim: "uploads", migration: [CHANGE_ROWS] },
  "3.0.0": { claim: "uploads", migration: [CHANGE_ROWS, "ALTER TABLE orders ADD CONSTRAINT short CHECK (body = '')"] },
  "4.0.0": { claim: "media", migration: [] },
} as const;

export type ShopVersion = keyof typeof VERSIONS;

/** PostgreSQL prints this for version 3. It is not in the chart, so it can only come from the hook's log. */
export const MIGRATION_ERROR = 'check constraint "short" of relation "orders" is violated by some row';

const PASSWORD_ENV = { name: "PGPASSWORD", valueFrom: { secretKeyRef: { name: "db", key: "password" } } };

const buildClaimSpec = (storage: string): object => ({
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage } },
});

function buildDatabase(): readonly object[] {
  const [metadata, labels] = [{ name: "db" }, { app: "db" }];
  const spec = {
    serviceName: "db",
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: buildPostgresPod(WORKER, [PASSWORD_ENV]) },
    volumeClaimTemplates: [{ metadata: { name: "data" }, spec: buildClaimSpec("1Gi") }],
  };
  return [
    { apiVersion: "v1", kind: "Secret", metadata, stringData: { password: "{{ .Values.password }}" } },
    { apiVersion: "v1", kind: "Service", metadata, spec: { selector: labels, ports: [{ port: 5432 }] } },
    { apiVersion: "apps/v1", kind: "StatefulSet", metadata, spec },
  ];
}

function buildWeb(version: ShopVersion): readonly object[] {
  const { claim } = VERSIONS[version];
  const labels = { app: "web" };
  const container = {
    name: "web",
    image: WORKLOAD_IMAGE,
    command: ["httpd", "-f", "-h", "/uploads"],
    env: [{ name: "VERSION", value: version }],
    volumeMounts: [{ name: "uploads", mountPath: "/uploads" }],
  };
  const pod = {
    nodeSelector: { "kubernetes.io/hostname": CONTROLLER },
    terminationGracePeriodSeconds: 1,
    containers: [container],
    volumes: [{ name: "uploads", persistentVolumeClaim: { claimName: claim } }],
  };
  const template = { metadata: { labels }, spec: pod };
  const spec = { strategy: { type: "Recreate" }, selector: { matchLabels: labels }, template };
  return [
    {
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: claim },
      spec: buildClaimSpec("{{ .Values.uploadsSize }}"),
    },
    { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec },
  ];
}

/** The hook records each of its runs in the table `migration_runs` before it migrates. */
function buildMigrationHook(version: ShopVersion): readonly object[] {
  const { migration } = VERSIONS[version];
  if (migration.length === 0) return [];
  const statements = [
    "CREATE TABLE IF NOT EXISTS migration_runs (version text)",
    `INSERT INTO migration_runs VALUES ('${version}')`,
    ...migration,
  ];
  const script = `until pg_isready -q; do sleep 1; done; exec psql -v ON_ERROR_STOP=1 "$@"`;
  const container = {
    name: "migrate",
    image: POSTGRES_IMAGE,
    command: ["sh", "-c", script, "migrate", ...statements.flatMap((sql) => ["-c", sql])],
    env: [{ name: "PGHOST", value: "db" }, { name: "PGUSER", value: "postgres" }, PASSWORD_ENV],
  };
  const metadata = { name: "migrate", annotations: { "helm.sh/hook": "pre-upgrade" } };
  const template = { spec: { restartPolicy: "Never", containers: [container] } };
  return [{ apiVersion: "batch/v1", kind: "Job", metadata, spec: { backoffLimit: 0, template } }];
}

const packed = new Map<ShopVersion, TestChartFile>();

/** The chart needs the values `password` and `uploadsSize`. A version is packed once, because its checksum depends on the time. */
export async function packShopChart(version: ShopVersion): Promise<TestChartFile> {
  const objects = [...buildDatabase(), ...buildWeb(version), ...buildMigrationHook(version)];
  const template = objects.map((object) => JSON.stringify(object, undefined, 1)).join("\n---\n");
  const chart = packed.get(version) ?? (await packTestChart(SHOP, template, version));
  packed.set(version, chart);
  return chart;
}
