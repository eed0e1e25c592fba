/** The shop: a pod that keeps writing numbered rows to SQLite in a claim, and serves the last number over HTTP. */
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { dockerArchiveFiles, packArchive } from "../../support/fake-images.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";

const SQLITE_IMAGE = "shop.test/sqlite:1";
export const SHOP_DATABASE = "/data/shop.db";

/**
 * A row's token is random, so a shop that starts empty cannot reproduce lost rows. The index and the frequent
 * checkpoints spread the writes over the whole database, which is what damages a live copy.
 */
const WRITER = `trap exit TERM
{
  echo "PRAGMA busy_timeout = 60000; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 50;"
  echo "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, token BLOB UNIQUE, body BLOB);"
  while sleep 0.05; do
    echo "INSERT INTO orders (token, body) VALUES (randomblob(16), randomblob(2000));"
    echo ".once /www/index.html"
    echo "SELECT max(id) FROM orders;"
  done
} | sqlite3 -bail ${SHOP_DATABASE} &
wait`;

/** Packs an image bundle from this machine's programs and their libraries. */
export async function packSqliteImage(): Promise<Uint8Array<ArrayBuffer>> {
  const directory = mkdtempSync(join(tmpdir(), "shop-image-"));
  const [root, archive] = [join(directory, "root"), join(directory, "layer.tar")];
  try {
    const programs = ["/usr/bin/sh", "/usr/bin/sleep", "/usr/bin/sqlite3"];
    const libraries = (await runProgramOrThrow(["ldd", ...programs])).match(/\/\S+(?= \(0x)/g) ?? [];
    for (const path of new Set([...programs, ...libraries])) cpSync(path, join(root, path), { dereference: true });
    await runProgramOrThrow(["tar", "--create", "--mode=a+rX", "--file", archive, "--directory", root, "."]);
    const layer = await Bun.file(archive).bytes();
    return new Uint8Array(packArchive(dockerArchiveFiles({ tags: [SQLITE_IMAGE], layer })));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Renders the shop's objects. It runs as an ordinary user with an fsGroup, so a restore must keep owners and modes. */
export function renderShopManifest(nodeName?: string): string {
  const metadata = { name: "shop", namespace: "default" };
  const labels = { app: "shop" };
  const www = { name: "www", mountPath: "/www" };
  const pod = {
    nodeSelector: { "kubernetes.io/hostname": nodeName },
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000 },
    containers: [
      {
        name: "database",
        image: SQLITE_IMAGE,
        command: ["/usr/bin/sh", "-c", WRITER],
        volumeMounts: [www, { name: "data", mountPath: "/data" }],
      },
      {
        name: "web",
        image: WORKLOAD_IMAGE,
        command: ["httpd", "-f", "-p", "8000", "-h", "/www"],
        livenessProbe: { httpGet: { port: 8000 } },
        volumeMounts: [www, { name: "data", mountPath: "/uploads", subPath: "uploads" }],
      },
    ],
    volumes: [
      { name: "www", emptyDir: { medium: "Memory" } },
      { name: "data", persistentVolumeClaim: { claimName: "shop" } },
    ],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "100Mi" } } };
  const template = { metadata: { labels }, spec: pod };
  const deployment = { strategy: { type: "Recreate" }, selector: { matchLabels: labels }, template };
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: "shop", port: { number: 8000 } } } }];
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: deployment },
    { apiVersion: "v1", kind: "Service", metadata, spec: { selector: labels, ports: [{ port: 8000 }] } },
    { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec: { rules: [{ http: { paths } }] } },
  ]
    .map((object) => `---\n${JSON.stringify(object)}\n`)
    .join("");
}
