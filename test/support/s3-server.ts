/**
 * An in-memory S3-compatible server on loopback, with one bucket and one access key. It verifies Signature Version 4.
 * Like an AWS bucket with Object Lock, it refuses an upload without a checksum.
 */
import { createHash, createHmac } from "node:crypto";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";

export const TEST_S3_CREDENTIALS = { id: "corium", secret: "s3-secret-of-the-test" };
const BUCKET = "shop";
/** The page size is small, so that every listing in a test has several pages. */
const PAGE_SIZE = 2;

export interface FakeS3Server {
  readonly endpoint: string;
  readonly objects: Map<string, Uint8Array>;
  /** The storage class of each object that has one. An object in `GLACIER` cannot be read. */
  readonly storageClasses: Map<string, string>;
  /** `spoils` stores corrupted bytes, and `hangs` never responds. */
  fault: "spoils" | "hangs" | undefined;
  /** The errors with which the next requests are refused. A DELETE takes effect even so. */
  readonly refusals: (readonly [status: number, code: string])[];
  readonly close: () => Promise<void>;
}

function isSigned(request: Request): boolean {
  const authorizationPattern = /Credential=([^/]+)\/([^,]+), ?SignedHeaders=([^,]+), ?Signature=(\w+)/;
  const [, id, scope = "", names = "", signature] =
    authorizationPattern.exec(request.headers.get("authorization") ?? "") ?? [];
  const { pathname, search } = new URL(request.url);
  const header = (name: string): string => request.headers.get(name) ?? "";
  const canonical = [
    request.method,
    pathname,
    search.slice(1).split("&").toSorted().join("&"),
    ...names.split(";").map((name) => `${name}:${header(name)}`),
    "",
    names,
    header("x-amz-content-sha256"),
  ].join("\n");
  const signed = ["AWS4-HMAC-SHA256", header("x-amz-date"), scope, sha256Of(canonical)].join("\n");
  const mac = [...scope.split("/"), signed].reduce(
    (key: Buffer, part) => createHmac("sha256", key).update(part).digest(),
    Buffer.from(`AWS4${TEST_S3_CREDENTIALS.secret}`),
  );
  return id === TEST_S3_CREDENTIALS.id && mac.toString("hex") === signature;
}

const refusal = (status: number, code: string): Response =>
  new Response(`<Error><Code>${code}</Code><Message>the store says no</Message></Error>`, { status });

/** Starts the server. It uses HTTPS if given `keys`, whose certificate must be for `localhost`. */
export function startFakeS3Server(keys?: CertificateAndKey): FakeS3Server {
  const objects = new Map<string, Uint8Array>();
  function list(query: URLSearchParams): Response {
    const keys = [...objects.keys()].filter((key) => key.startsWith(query.get("prefix") ?? "")).toSorted();
    const from = Number(query.get("continuation-token"));
    const rows = keys
      .slice(from, from + PAGE_SIZE)
      .map(
        (key) =>
          `<Contents><Key>${key}</Key><Size>${objects.get(key)?.length}</Size><StorageClass>${s3.storageClasses.get(key) ?? "STANDARD"}</StorageClass></Contents>`,
      );
    const isMore = from + PAGE_SIZE < keys.length;
    const next = isMore ? `<NextContinuationToken>${from + PAGE_SIZE}</NextContinuationToken>` : "";
    return new Response(
      `<ListBucketResult><IsTruncated>${isMore}</IsTruncated>${next}${rows.join("")}</ListBucketResult>`,
    );
  }
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    maxRequestBodySize: 5 * 2 ** 30,
    ...(keys && { tls: { cert: keys.certificate, key: keys.privateKey } }),
    async fetch(request) {
      if (s3.fault === "hangs") await new Promise((gone) => request.signal.addEventListener("abort", gone));
      if (!isSigned(request)) return refusal(403, "SignatureDoesNotMatch");
      const { pathname, searchParams } = new URL(request.url);
      const [, bucket, ...rest] = pathname.split("/");
      const key = rest.join("/");
      if (bucket !== BUCKET) return refusal(404, "NoSuchBucket");
      const planned = s3.refusals.shift();
      if (planned !== undefined) {
        if (request.method === "DELETE") objects.delete(key);
        return refusal(...planned);
      }
      if (key === "") return list(searchParams);
      if (request.method === "PUT") {
        if (!request.headers.has("content-length")) return refusal(411, "MissingContentLength");
        const bytes = await request.bytes();
        if (request.headers.get("x-amz-content-sha256") !== sha256Of(bytes))
          return refusal(400, "XAmzContentSHA256Mismatch");
        if (request.headers.get("content-md5") !== createHash("md5").update(bytes).digest("base64"))
          return refusal(400, "InvalidRequest");
        objects.set(key, s3.fault === "spoils" ? bytes.with(-1, (bytes.at(-1) ?? 0) ^ 1) : bytes);
        return new Response();
      }
      if (request.method === "DELETE") return new Response(null, { status: objects.delete(key) ? 204 : 404 });
      if (s3.storageClasses.get(key) === "GLACIER") return refusal(403, "InvalidObjectState");
      const found = objects.get(key);
      return found === undefined ? refusal(404, "NoSuchKey") : new Response(Buffer.from(found));
    },
  });
  const s3: FakeS3Server = {
    endpoint: `${keys === undefined ? "http://127.0.0.1" : "https://localhost"}:${server.port}`,
    objects,
    storageClasses: new Map(),
    fault: undefined,
    refusals: [],
    close: () => server.stop(true),
  };
  return s3;
}
