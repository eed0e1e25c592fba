/** The bucket that outlives a site, and the cluster file's block for it. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CONTAINER_LAB_GATEWAY_ADDRESS } from "../../../sandbox/container/network.ts";
import type { TestCctlUser } from "../../../sandbox/qemu/node.ts";
import { type SeaweedFs, startSeaweedFs } from "../../s3/seaweedfs.ts";
import { issueTestCertificate, presentChain } from "../../support/certificate-chain.ts";
import { TEST_S3_CREDENTIALS } from "../../support/s3-server.ts";

export const BUCKET = "shop";

export async function startBucket(): Promise<SeaweedFs> {
  const store = await startSeaweedFs(presentChain(await issueTestCertificate("store", { hosts: ["localhost"] })));
  await store.request(`/${BUCKET}`, { method: "PUT" });
  return store;
}

/** Saves the bucket's secret next to the cluster file. `port` is on the host's loopback interface. */
export async function prepareBackupBlock(operator: TestCctlUser, port: number, volumes: object = {}) {
  mkdirSync(join(operator.directory, "secrets"), { recursive: true });
  writeFileSync(join(operator.directory, "secrets/s3"), TEST_S3_CREDENTIALS.secret, { mode: 0o600 });
  const login = { accessKeyId: TEST_S3_CREDENTIALS.id, secretAccessKeyFrom: { file: "/etc/corium/secrets/s3" } };
  return {
    enabled: true,
    recipients: [(await operator.must(["backup", "key"])).trim()],
    schedule: "yearly",
    // Before 0.3, the default path keeps half of its filesystem free, which here is the host's disk.
    path: "/var/corium/backups",
    s3: { endpoint: `http://${CONTAINER_LAB_GATEWAY_ADDRESS}:${port}`, bucket: BUCKET, ...login },
    volumes,
  };
}

/** Does with an S3 client what an operator must do for `cctl restore`. */
export async function downloadNewestBackup(store: SeaweedFs, path: string): Promise<string> {
  const listing = await (await store.request(`/${BUCKET}?list-type=2&prefix=corium-`)).text();
  const [newest] = [...listing.matchAll(/<Key>([^<]*\.tar\.age)<\/Key>.*?<LastModified>(.*?)</gs)].toSorted(
    (one, other) => Date.parse(other[2] ?? "") - Date.parse(one[2] ?? ""),
  );
  if (newest === undefined) throw new Error(`the bucket has no backup:\n${listing}`);
  writeFileSync(path, await (await store.request(`/${BUCKET}/${newest[1]}`)).bytes());
  return path;
}
