// budget: 120 s
/** Tests scheduled backups against a real S3 server. The node is a fake, but its S3 client is the real one. */
import { afterAll, expect } from "bun:test";
import { randomBytes } from "node:crypto";
import { collectStream } from "../../lib/archive/stream.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { runScheduledBackup } from "../../supervisor/backup/operation.ts";
import { listStoredBackups, openStoredBackup } from "../../supervisor/backup/stored.ts";
import { parseDocument } from "../../config/load.ts";
import { testNeeding } from "../runner/needs.ts";
import { issueTestCertificate, presentChain } from "../support/certificate-chain.ts";
import { createBackupTestNode, DAY_MS } from "../support/fake-backups.ts";
import { type ForwardProxy, startForwardProxy } from "../support/forward-proxy.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";
import { decryptSampleBackup, generateBackupKeyPair } from "../support/sample-backup.ts";
import { type SeaweedFs, startSeaweedFs, VIRTUAL_HOST_DOMAIN } from "./seaweedfs.ts";

const operator = await generateBackupKeyPair();
const root = await issueTestCertificate("root", { isCa: true });
const issuing = await issueTestCertificate("issuing", { issuer: root, isCa: true });
const hosts = ["localhost", `*.${VIRTUAL_HOST_DOMAIN}`];
const keys = presentChain(await issueTestCertificate("store", { issuer: issuing, hosts }), issuing);

let started: Promise<SeaweedFs> | undefined;
afterAll(async () => (await started)?.stop());

const testWithStore = (name: string, run: (store: SeaweedFs) => Promise<void>): void =>
  testNeeding(["S3 server"], name, async () => run(await (started ??= startSeaweedFs(keys))), 120_000);

function createNode(s3: object, proxy?: ForwardProxy) {
  const login = { accessKeyId: TEST_S3_CREDENTIALS.id, secretAccessKey: TEST_S3_CREDENTIALS.secret };
  const text = JSON.stringify({
    role: "single",
    trust: { certificates: [issuing.certificate] },
    ...(proxy && { proxy: { http: proxy.url, https: proxy.url } }),
    backup: { enabled: true, recipients: [operator.recipient], keep: 2, s3: { ...login, ...s3 } },
  });
  const { document, findings } = parseDocument(text, { nowMs: Date.now() });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  const node = createBackupTestNode(text);
  async function backUpNextDay(): Promise<string> {
    node.host.setNow(node.host.clock.nowMs() + DAY_MS);
    const result = await runScheduledBackup(node.ports, new AbortController().signal);
    return result.ok ? "good" : formatError(result.error);
  }
  return { ...node, document, findings, backUpNextDay };
}

async function listKeys(store: SeaweedFs, bucket: string): Promise<readonly string[]> {
  const listing = await (await store.request(`/${bucket}?list-type=2`)).text();
  return [...listing.matchAll(/<Key>(.*?)<\/Key>/g)].map(([, key = ""]) => key);
}

/** Creates three backups, of which two are kept, and then downloads the newest after the local copies are lost. */
async function expectBackupCycle(store: SeaweedFs, node: ReturnType<typeof createNode>): Promise<void> {
  const { bucket = "", folder } = node.document.backup?.s3 ?? {};
  expect([await node.backUpNextDay(), await node.backUpNextDay()]).toEqual(["good", "good"]);
  // SeaweedFS stores an object of this size in several chunks.
  node.members.set("kine-state-backup.db", randomBytes(12 * 1024 * 1024));
  expect(await node.backUpNextDay()).toBe("good");
  for (const path of node.host.paths("/var/corium/backups/")) node.host.drop(path);
  const { backups, problems } = await listStoredBackups(node.ports, node.document);
  expect([backups.map(({ at }) => at.slice(0, 10)), problems]).toEqual([["2026-01-04", "2026-01-03"], []]);
  const names = backups.map(({ name }) => name);
  expect(await listKeys(store, bucket)).toEqual(
    names.toReversed().map((name) => (folder ? `${folder}/${name}` : name)),
  );
  const [name = ""] = names;
  const download = await openStoredBackup(node.ports, node.document, name);
  if (!download.ok) throw new Error(formatError(download.error));
  const bytes = await collectStream(download.value.chunks);
  expect(bytes.length).toBeGreaterThan(12 * 1024 * 1024);
  expect((await decryptSampleBackup({ name, bytes }, operator.key)).ok).toBe(true);
}

testWithStore("stores, prunes, lists and downloads backups, trusting only the issuing CA", async (store) => {
  await store.request("/direct", { method: "PUT" });
  const node = createNode({ endpoint: `https://localhost:${store.httpsPort}`, bucket: "direct", folder: "prod/" });
  await expectBackupCycle(store, node);
  expect((await listKeys(store, "direct"))[0]).toStartWith("prod/corium-");
});

for (const scheme of ["http", "https"] as const) {
  testWithStore(
    `works with virtual-hosted ${scheme} through a proxy that responds with 503 at first`,
    async (store) => {
      const bucket = `over-${scheme}`;
      await store.request(`/${bucket}`, { method: "PUT" });
      const proxy = await startForwardProxy(store[`${scheme}Port`]);
      // Every request succeeds only at its third attempt.
      proxy.intercept = () => (proxy.requests.length % 3 === 0 ? undefined : 503);
      const s3 = { endpoint: `${scheme}://${VIRTUAL_HOST_DOMAIN}`, bucket, addressingStyle: "virtual" };
      await expectBackupCycle(store, createNode(s3, proxy)).finally(proxy.close);
      const target = new RegExp(`^(CONNECT |(GET|PUT|DELETE) http://)${bucket}\\.s3\\.test(:443$|/corium-|/\\?list)`);
      expect(proxy.requests[0]).toMatch(target);
      expect(proxy.requests.filter((request) => !target.test(request))).toEqual([]);
    },
  );
}

testWithStore("works with a bucket that has Object Lock and a default retention", async (store) => {
  await store.request("/locked", { method: "PUT", headers: { "x-amz-bucket-object-lock-enabled": "true" } });
  const rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>";
  const body = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`;
  await store.request("/locked?object-lock", { method: "PUT", body });
  await expectBackupCycle(store, createNode({ endpoint: `http://127.0.0.1:${store.httpPort}`, bucket: "locked" }));
});

testWithStore("finds the backups made with the bucket in the endpoint, once the hint is followed", async (store) => {
  await store.request("/twice", { method: "PUT" });
  const endpoint = `http://127.0.0.1:${store.httpPort}`;
  const mistaken = createNode({ endpoint: `${endpoint}/twice`, bucket: "twice", folder: "prod" });
  expect(mistaken.findings).toMatchObject([{ hint: expect.stringContaining('set folder to "twice/prod"') }]);
  expect(await mistaken.backUpNextDay()).toContain("deleting older backups failed");
  const corrected = createNode({ endpoint, bucket: "twice", folder: "twice/prod" });
  expect(await listStoredBackups(corrected.ports, corrected.document)).toMatchObject({
    backups: [{ place: "s3://twice/twice/prod" }],
    problems: [],
  });
});
