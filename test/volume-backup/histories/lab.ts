/** The disks, the restic and the bucket that a history runs on. This file has the ones in memory. */
import { collectStream, streamFromChunks } from "../../../lib/archive/stream.ts";
import type { Clock, Host, S3BucketClient, S3BucketOpener } from "../../../lib/core/ports.ts";
import { ok } from "../../../lib/core/result.ts";
import { fakeHost } from "../../support/fake-host.ts";
import { createFakeRestic, installFakeFileTools } from "../../support/fake-restic.ts";

/** The files below the lab's root, and the programs that work on them. */
export interface Filesystem extends Pick<Host, "files" | "large" | "exec"> {
  /** Makes this the filesystem at `ROOT/data`, and sets the time of what is written next. */
  readonly attach: (nowMs: number) => void;
  /** Writes a file as an application would. */
  readonly put: (path: string, text: string) => void;
}

export interface Lab {
  readonly root: string;
  /** The block `backup.s3`. */
  readonly s3: object;
  readonly openBucket: S3BucketOpener;
  readonly createFilesystem: () => Filesystem;
  /** Present if programs take real time. */
  readonly clock?: Pick<Clock, "sleep">;
}

const [ENDPOINT, BUCKET] = ["http://127.0.0.1:9", "shop"];

export function createMemoryLab(): Lab {
  const objects = new Map<string, Uint8Array>();
  const bucket: S3BucketClient = {
    list: async (prefix) =>
      ok([...objects].flatMap(([key, { length }]) => (key.startsWith(prefix) ? { key, sizeBytes: length } : []))),
    put: async (key, payload) => ok(void objects.set(key, await collectStream(payload.read()))),
    get: (key) => streamFromChunks(objects.get(key) ?? new Uint8Array()),
    remove: async (key) => ok(void objects.delete(key)),
  };
  const toKey = (path: string): string => path.replace(`s3:${ENDPOINT}/${BUCKET}/`, "");
  const restic = createFakeRestic({
    put: (path) => objects.set(toKey(path), new Uint8Array()),
    drop: (path) => objects.delete(toKey(path)),
  });
  return {
    root: "/srv/lab",
    s3: { endpoint: ENDPOINT, bucket: BUCKET, accessKeyId: "id", secretAccessKey: "secret" },
    openBucket: () => bucket,
    createFilesystem() {
      const host = fakeHost({ programs: { restic: restic.program } });
      installFakeFileTools(host);
      return { ...host, attach: (nowMs) => host.setNow(nowMs) };
    },
  };
}
