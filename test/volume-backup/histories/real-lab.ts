/** A lab with real files, the real restic and an S3 server. It needs root. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, utimesSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { ExecRequest, ExecResult } from "../../../lib/core/ports.ts";
import { createRealHost } from "../../../lib/host/real.ts";
import { openS3Bucket } from "../../../lib/host/s3.ts";
import { BUCKET } from "../../container/dead-site/bucket.ts";
import type { SeaweedFs } from "../../s3/seaweedfs.ts";
import { TEST_S3_CREDENTIALS } from "../../support/s3-server.ts";
import { execReal, initQuickly, mountTemporaryDisk, resticCommandOf } from "../node.ts";
import type { Filesystem, Lab } from "./lab.ts";

export function createRealLab(bucket: SeaweedFs): Lab {
  const [root, endpoint] = [mountTemporaryDisk(), `http://127.0.0.1:${bucket.httpPort}`];
  const { files, large, clock } = createRealHost();
  /** Where the directory that is now at `ROOT/data` is kept while another one is. */
  let attached: string | undefined;
  let now = new Date();

  /** Creates the repository locally, with a key that is quick to open, and uploads it. */
  async function initInBucket(request: ExecRequest): Promise<ExecResult> {
    const directory = mkdtempSync(`${root}/repository-`);
    const result = await initQuickly({ ...request, argv: ["restic", `--repo=${directory}`, "init"] }, directory);
    const prefix = request.argv[1]?.replace(`--repo=s3:${endpoint}`, "");
    for (const name of ["config", ...readdirSync(`${directory}/keys`).map((key) => `keys/${key}`)])
      await bucket.request(`${prefix}/${name}`, { method: "PUT", body: readFileSync(`${directory}/${name}`) });
    return result;
  }

  function exec(request: ExecRequest): Promise<ExecResult> {
    const command = resticCommandOf(request);
    if (command === "init") return initInBucket(request);
    const time = `--time=${now.toISOString().slice(0, 19).replace("T", " ")}`;
    return execReal(command === "backup" ? { ...request, argv: request.argv.toSpliced(-2, 0, time) } : request);
  }

  function createFilesystem(): Filesystem {
    const shelf = mkdtempSync(`${root}/disk-`);
    return {
      files,
      large,
      exec,
      attach(nowMs) {
        now = new Date(nowMs);
        if (attached === shelf) return;
        if (attached !== undefined) renameSync(`${root}/data`, attached);
        renameSync(shelf, `${root}/data`);
        attached = shelf;
      },
      put(path, text) {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, text);
        utimesSync(path, now, now);
      },
    };
  }

  const login = { accessKeyId: TEST_S3_CREDENTIALS.id, secretAccessKey: TEST_S3_CREDENTIALS.secret };
  const s3 = { ...login, endpoint, bucket: BUCKET, folder: crypto.randomUUID() };
  return { root, s3, openBucket: openS3Bucket, createFilesystem, clock };
}
