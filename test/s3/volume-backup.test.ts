// budget: 400 s
/** Tests volume backups with the real restic against a real S3 server. */
import { afterAll, expect } from "bun:test";
import { testNeeding } from "../runner/needs.ts";
import { issueTestCertificate, presentChain } from "../support/certificate-chain.ts";
import { startForwardProxy } from "../support/forward-proxy.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";
import { createVolumeNode, type NodeSettings, removeTemporaryDisks } from "../volume-backup/node.ts";
import { type SeaweedFs, startSeaweedFs, VIRTUAL_HOST_DOMAIN } from "./seaweedfs.ts";

const root = await issueTestCertificate("root", { isCa: true });
const issuing = await issueTestCertificate("issuing", { issuer: root, isCa: true });
const hosts = ["localhost", `*.${VIRTUAL_HOST_DOMAIN}`];
const keys = presentChain(await issueTestCertificate("store", { issuer: issuing, hosts }), issuing);

let store: SeaweedFs | undefined;
afterAll(async () => {
  await store?.stop();
  removeTemporaryDisks();
});

const login = { accessKeyId: TEST_S3_CREDENTIALS.id, secretAccessKey: TEST_S3_CREDENTIALS.secret };
const toBucket = (s3: object, proxy?: string): NodeSettings => ({
  volumes: { path: undefined, keep: 1 },
  backup: { s3: { ...login, bucket: "shop", folder: "prod", ...s3 } },
  document: { trust: { certificates: [issuing.certificate] }, ...(proxy && { proxy: { https: proxy } }) },
});

testNeeding(
  ["S3 server", "restic", "root", "network namespaces"],
  "backs up to a bucket with a private CA, directly and through a proxy, and reports when it cannot",
  async () => {
    store = await startSeaweedFs(keys);
    await store.request("/shop", { method: "PUT" });
    const proxy = await startForwardProxy(store.httpsPort);
    const node = createVolumeNode(
      toBucket({ endpoint: `https://${VIRTUAL_HOST_DOMAIN}`, addressingStyle: "virtual" }, proxy.url),
    );
    node.write("db", "1");
    expect(await node.run().finally(proxy.close)).toBe("ok");

    node.write("db", "2");
    expect(await node.run()).toContain("refused");
    expect(await node.status()).toMatchObject({
      problem: expect.stringContaining("refused"),
      volumes: [{ good: { sizeBytes: 1 } }],
    });
    const endpoint = `https://localhost:${store.httpsPort}`;
    node.configure(toBucket({ endpoint, secretAccessKey: "wrong" }));
    expect(await node.run()).toContain("SignatureDoesNotMatch");

    node.configure(toBucket({ endpoint }));
    expect(await node.restoreRows("db")).toEqual(["1"]);
    expect([await node.run(), await node.run("check")]).toEqual(["ok", "ok"]);
    expect(await node.restoreRows("db")).toEqual(["2"]);
  },
  360_000,
);
