/** Parses restic's output, and turns its failures into errors. */
import { z } from "zod";

import { type AppError, appError } from "../lib/core/app-error.ts";
import { parseJson } from "../lib/core/json.ts";
import type { ExecResult } from "../lib/core/ports.ts";
import { ARCHIVED_OBJECT_ERROR, NOT_S3_ERROR, REDIRECT_HINT, UPLOAD_LIMIT_ERROR } from "../lib/core/s3-errors.ts";
import type { ListedFile, ResticBackupSummary, ResticLock, ResticSnapshot, SkippedFile } from "./model.ts";

const ENOENT = 2;
const MAX_REASON_LENGTH = 300;

const idSchema = z.string().regex(/^[0-9a-f]{8,64}$/);
const timeSchema = z.string().transform(Date.parse).pipe(z.number());
const snapshotsSchema = z.array(
  z.object({ id: idSchema, time: timeSchema, paths: z.array(z.string()), tags: z.array(z.string()).nullish() }),
);
const summarySchema = z.object({
  snapshot_id: idSchema,
  total_files_processed: z.number(),
  total_bytes_processed: z.number(),
});
const fileErrorSchema = z.object({
  item: z.string(),
  // restic 0.14 prints the fields of Go's error instead of its message.
  error: z.object({ message: z.string().optional(), Err: z.unknown().optional() }),
});
const nodeSchema = z.object({ type: z.string(), path: z.string(), size: z.number().optional(), mtime: z.string() });
const exitErrorSchema = z.object({ message_type: z.literal("exit_error"), message: z.string() });
const lockSchema = z.object({ time: timeSchema, hostname: z.string() });

/** restic mixes lines of text into its JSON output. */
const parseJsonLines = <T>(text: string, schema: z.ZodType<T>): readonly T[] =>
  text.split("\n").flatMap((line) => {
    const parsed = schema.safeParse(parseJson(line));
    return parsed.success ? [parsed.data] : [];
  });

/** Returns the snapshots, newest first, or undefined if the output has no list. */
export const parseSnapshots = (stdout: string): readonly ResticSnapshot[] | undefined =>
  parseJsonLines(stdout, snapshotsSchema)[0]
    ?.toSorted((a, b) => b.time - a.time)
    .map(({ id, time, paths, tags }) => ({
      id,
      at: new Date(time).toISOString(),
      path: paths[0] ?? "",
      tags: tags ?? [],
    }));

export function parseBackupSummary(stdout: string): ResticBackupSummary | undefined {
  const [found] = parseJsonLines(stdout, summarySchema);
  return found && { id: found.snapshot_id, files: found.total_files_processed, sizeBytes: found.total_bytes_processed };
}

export const parseSkippedFiles = (stderr: string): readonly SkippedFile[] =>
  parseJsonLines(stderr, fileErrorSchema).map(({ item, error }) => ({
    path: item,
    reason: error.message?.split(": ").at(-1) ?? "read error",
    hasVanished: error.Err === ENOENT || error.message?.endsWith(": no such file or directory") === true,
  }));

function parseNanoseconds(time: string): bigint {
  const fraction = /\.(\d{1,9})/.exec(time)?.[1] ?? "";
  return BigInt(Date.parse(time.replace(/\.\d+/, "")) || 0) * 1_000_000n + BigInt(fraction.padEnd(9, "0"));
}

/** Returns the files below `directory` from the output of `restic ls`. */
export const parseListedFiles = (stdout: string, directory: string): readonly ListedFile[] =>
  parseJsonLines(stdout, nodeSchema).flatMap(({ type, path, size = 0, mtime }) =>
    type !== "dir" && path.startsWith(`${directory}/`)
      ? { name: path.slice(directory.length + 1), sizeBytes: size, modifiedNs: parseNanoseconds(mtime) }
      : [],
  );

export const parseIds = (stdout: string): readonly string[] => stdout.match(/^[0-9a-f]{64}$/gm) ?? [];

export function parseLock(stdout: string): ResticLock | undefined {
  const lock = lockSchema.safeParse(parseJson(stdout.slice(stdout.indexOf("{")))).data;
  return lock && { hostname: lock.hostname, atMs: lock.time };
}

export const DAMAGED_REPOSITORY_HINT = "repair or replace it, see docs/guides/backup-volumes.md#a-damaged-repository";
export const EXPIRED_OBJECTS_HINT = `remove any lifecycle rule of the bucket that expires objects under volumes/; then ${DAMAGED_REPOSITORY_HINT}`;

type KnownFailure = readonly [RegExp, AppError];

/** Matches the line of a failed request, and not the name of a file that has the same words. */
const failedRequest = (reason: RegExp): RegExp =>
  new RegExp(`^\\w+\\(\\S+(, \\d+)*\\) (returned error, retrying after \\S+|failed:) .*(${reason.source})`, "i");

/** restic would retry these for 15 minutes. It prints the store's message, and not the code `InvalidObjectState`. */
const PERMANENT_REFUSALS: readonly KnownFailure[] = [
  [
    failedRequest(/InvalidObjectState|not valid for the object's (storage class|access tier|state)|object is archived/),
    ARCHIVED_OBJECT_ERROR,
  ],
  [failedRequest(/(Entity|Payload|Content) ?Too ?Large|upload exceeds the maximum/), UPLOAD_LIMIT_ERROR],
];

/** The first match decides. A request that failed makes restic report damage too, so damage comes last. */
const KNOWN_FAILURES: readonly KnownFailure[] = [
  [
    /no space left on device|quota exceeded|QuotaExceeded|minimum free (drive|disk) threshold/i,
    appError("backup-room", "no space is left", { hint: "free some space there, then try again" }),
  ],
  [
    /dial tcp|connection reset|i\/o timeout|proxyconnect|x509:|TLS handshake/,
    appError("unreachable", "the backup destination is unreachable", {
      hint: "check backup.s3.endpoint, the network, and the proxy and trust settings",
    }),
  ],
  [
    /wrong password or no key found/,
    appError("wrong-key", "the password does not open the repository", {
      hint: "check that the password file belongs to this repository, and that the repository's keys directory is intact",
    }),
  ],
  [/repository is already locked/, appError("locked", "the repository is locked")],
  [
    /: 30[1278] (Moved Permanently|Found|(Temporary|Permanent) Redirect)/,
    appError("s3", "the server redirects the requests", { hint: REDIRECT_HINT }),
  ],
  [/Last-Modified time format is invalid/, NOT_S3_ERROR],
  [
    /ciphertext verification failed|nonce is invalid|invalid data returned|not found in (repository|index)|does not match|contains errors|is damaged|config file: .*key does not exist|<(data|index|snapshot)\/.*(no such file|does not exist|Key not found|too short|unexpected EOF)/,
    appError("damaged", "the repository is damaged", {
      hint: DAMAGED_REPOSITORY_HINT,
    }),
  ],
];

/** restic quotes a web server's error page in full, of which only the title says anything. */
const splitMessages = (stderr: string): readonly string[] =>
  stderr
    .replaceAll(/(?:<!doctype html[^>]*>\s*)?<html[^]{0,1000}?<title>([^<]*)<\/title>/gi, "$1\n")
    .split("\n")
    .flatMap((line) => (exitErrorSchema.safeParse(parseJson(line)).data?.message ?? line).split("\n"))
    .filter((line) => line.trim() !== "" && !line.startsWith("reading repository password"));

/** Returns true if restic reports a refusal that no retry will overcome. */
export const hasPermanentRefusal = (stderr: string): boolean =>
  splitMessages(stderr).some((line) => PERMANENT_REFUSALS.some(([pattern]) => pattern.test(line)));

const quote = (line: string): string =>
  line
    .replace(/^Fatal: /, "")
    .replaceAll(/(?<=:\/\/)[^\s/]*@|\p{Cc}/gu, "")
    .slice(0, MAX_REASON_LENGTH);

function findFailure(command: string, lines: readonly string[], known: readonly KnownFailure[]): AppError | undefined {
  for (const [pattern, error] of known) {
    const line = lines.find((each) => pattern.test(each));
    if (line !== undefined) return { ...error, message: `${error.message} (restic ${command}: ${quote(line)})` };
  }
  return undefined;
}

export function resticError(command: string, result: ExecResult): AppError {
  if (result.failure !== undefined) return appError("tool", `failed to start restic: ${result.failure}`);
  const lines = splitMessages(result.stderr);
  const refusal = findFailure(command, lines, PERMANENT_REFUSALS);
  if (refusal !== undefined) return refusal;
  if (result.timedOut) {
    // restic retries a failed request for 15 minutes, and only those lines say what is wrong.
    const retried = lines.findLast((line) => line.includes("returned error, retrying"));
    return appError("timeout", `restic ${command} timed out${retried === undefined ? "" : `: ${quote(retried)}`}`);
  }
  if (result.signal !== null) return appError("tool-failed", `restic ${command} was killed by ${result.signal}`);
  const failure = findFailure(command, lines, KNOWN_FAILURES);
  const isBucket = result.argv.some((word) => word.startsWith("--repo=s3:"));
  if (failure?.code === "damaged" && isBucket && lines.some((line) => /does not exist|not found/.test(line)))
    return { ...failure, hint: EXPIRED_OBJECTS_HINT };
  const reason = lines.find((line) => line.startsWith("Fatal: ")) ?? lines[0] ?? `exit status ${result.exitCode}`;
  return failure ?? appError("tool-failed", `restic ${command} failed: ${quote(reason)}`);
}
