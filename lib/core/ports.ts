/**
 * Defines the interfaces for all access to the machine. Domain code imports only these types. lib/host/ implements
 * them, and tests and dry runs use other implementations. No other code may access the outside world.
 */
import type { AppError } from "./app-error.ts";
import type { ByteRange, ByteStream, RereadablePayload } from "./byte-stream.ts";
import type { Result } from "./result.ts";
import type { Secret } from "./secret.ts";

export interface ExecRequest {
  /** The program and its arguments. This is never a shell command line and must never contain a secret. */
  readonly argv: readonly string[];
  /**
   * The program's standard input, which is the only way to pass it a secret. If a stream fails, the input ends at that
   * point.
   */
  readonly stdin?: string | Uint8Array | Secret | ByteStream;
  /** After this time the process group gets SIGTERM, and SIGKILL two seconds later. Defaults to 60 000. */
  readonly timeoutMs?: number;
  readonly env?: Readonly<Record<string, string>>;
  /** stdout and stderr are each truncated at this size. Defaults to 8 MiB. */
  readonly maxOutputBytes?: number;
  /** Kills the process group when it is aborted. The group does not get the terminal's Ctrl-C. */
  readonly signal?: AbortSignal;
  /** Gets each chunk of stderr. If it returns true, the program is stopped as after a timeout, but `timedOut` is false. */
  readonly isFatalOutput?: (stderr: string) => boolean;
}

/**
 * The result of running a program, whether it succeeded or failed. If it could not be started, `exitCode` is null and
 * `failure` says why.
 */
export interface ExecResult {
  readonly argv: readonly string[];
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly stdout: string;
  readonly stderr: string;
  readonly timedOut: boolean;
  readonly truncated: boolean;
  readonly durationMs: number;
  readonly failure?: "not-found" | "not-executable" | "spawn";
}

export type Exec = (request: ExecRequest) => Promise<ExecResult>;

export interface FileStat {
  readonly kind: "file" | "directory" | "symlink" | "block" | "char" | "other";
  readonly sizeBytes: number;
  /** The permission bits, without the file type. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly mtimeMs: number;
}

export interface FileWriteOptions {
  readonly mode: number;
  /** The owner's user and group names. Defaults to root:root, and is left unchanged when not running as root. */
  readonly owner?: { readonly user: string; readonly group: string };
  /** If set, fails with `EEXIST` if the path exists, so that exactly one of two concurrent writers succeeds. */
  readonly isNew?: true;
}

/**
 * Provides file access. Writes are atomic and durable (temporary file, fsync, rename, fsync of the directory) and
 * create parent directories. For a persistent path (`KEPT_ETC`), the copy on the state partition is written first, so
 * that an acknowledged write survives a power loss. `error.code` is an errno name such as `ENOENT` or `EACCES`.
 */
export interface Files {
  read(path: string, options?: { readonly maxBytes?: number }): Promise<Result<Uint8Array, AppError>>;
  readText(path: string, options?: { readonly maxBytes?: number }): Promise<Result<string, AppError>>;
  /** Reads a file of any size, or a part of it. The file is opened when the first chunk is requested. */
  readChunks(path: string, range?: ByteRange): ByteStream;
  /** Writes a file atomically. If a content stream fails, nothing is written and the stream's error is returned. */
  write(
    path: string,
    content: string | Uint8Array | ByteStream,
    options: FileWriteOptions,
  ): Promise<Result<void, AppError>>;
  /** Removes a file, and succeeds if it does not exist. Removing a directory requires `recursive`. */
  remove(path: string, options?: { readonly recursive?: boolean }): Promise<Result<void, AppError>>;
  rename(from: string, to: string): Promise<Result<void, AppError>>;
  mkdir(path: string, options: FileWriteOptions): Promise<Result<void, AppError>>;
  /** Returns the sorted names in a directory. Fails with ENOENT if the directory does not exist. */
  list(path: string): Promise<Result<readonly string[], AppError>>;
  /** Returns a file's metadata, or `null` if it does not exist. Follows symlinks unless `noFollow` is set. */
  stat(path: string, options?: { readonly noFollow?: boolean }): Promise<Result<FileStat | null, AppError>>;
  realpath(path: string): Promise<Result<string, AppError>>;
  readlink(path: string): Promise<Result<string, AppError>>;
  symlink(target: string, path: string): Promise<Result<void, AppError>>;
  /**
   * Copies a file, symlink or directory that another program created under a persistent path to the state partition.
   */
  keep(path: string): Promise<Result<void, AppError>>;
}

export interface FilesystemStat {
  readonly sizeBytes: number;
  /** The space that an unprivileged process can still use. */
  readonly availableBytes: number;
  readonly inodes: number;
  readonly freeInodes: number;
}

/**
 * Provides random access to files and devices that do not fit in memory. Writes are in place, and are neither atomic
 * nor durable.
 */
export interface RandomAccessFileIo {
  /** Reads `length` bytes at an offset. Returns fewer only at the end of the file. */
  readAt(path: string, offset: number, length: number): Promise<Result<Uint8Array, AppError>>;
  /** Writes bytes at an offset. A missing file is created with access for its owner only. */
  writeAt(path: string, offset: number, bytes: Uint8Array): Promise<Result<void, AppError>>;
  /** Truncates the file to this size, or extends it with a sparse hole. */
  resize(path: string, sizeBytes: number): Promise<Result<void, AppError>>;
  /** Returns the free space on the filesystem that holds this path. */
  freeBytes(path: string): Promise<Result<number, AppError>>;
  /** Returns the total size of the filesystem that holds this path. */
  sizeBytes(path: string): Promise<Result<number, AppError>>;
  /** Returns the space and the inodes of the filesystem that holds this path. */
  statFilesystem(path: string): Promise<Result<FilesystemStat, AppError>>;
}

export interface S3Object {
  readonly key: string;
  readonly sizeBytes: number;
  readonly storageClass?: string;
  readonly modifiedAt?: string;
}

/**
 * A bucket in an S3-compatible store. Objects are written completely or not at all. Temporary failures are retried, and
 * `timeoutMs` covers all attempts.
 */
export interface S3BucketClient {
  list(
    prefix: string,
    timeoutMs: number,
    options?: { readonly isFirstPageEnough?: boolean },
  ): Promise<Result<readonly S3Object[], AppError>>;
  put(key: string, payload: RereadablePayload, timeoutMs: number): Promise<Result<void, AppError>>;
  get(key: string, timeoutMs: number): ByteStream;
  remove(key: string, timeoutMs: number): Promise<Result<void, AppError>>;
}

/** HTTP proxy settings. The URLs are secrets because they contain the password. */
export interface ProxySettings {
  readonly http?: Secret;
  readonly https?: Secret;
  /** The hostnames, addresses and ranges that bypass the proxy. The machine's local networks bypass it too. */
  readonly exceptions: readonly string[];
}

/** The trust and proxy settings for requests that leave the cluster. */
export interface OutboundSettings {
  /** PEM certificates to trust in addition to the system's: root CAs, issuing CAs or servers' own certificates. */
  readonly trust?: string;
  readonly proxy?: ProxySettings;
}

export type S3BucketOpener = (
  where: OutboundSettings & {
    readonly endpoint: string;
    readonly region?: string;
    readonly bucket: string;
    /** With `virtual`, the bucket goes in the host name instead of the path. */
    readonly addressingStyle?: "path" | "virtual";
    readonly accessKeyId: string;
    readonly secretAccessKey: Secret;
    /** The clock for the pauses between attempts. */
    readonly clock: Pick<Clock, "sleep">;
    /** Aborts every running request and pause. */
    readonly signal?: AbortSignal;
  },
) => S3BucketClient;

export interface Clock {
  /** Returns the wall-clock time in milliseconds since the Unix epoch. */
  nowMs(): number;
  /** Returns the milliseconds since boot. This clock never jumps. */
  monotonicMs(): number;
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export interface RandomSource {
  bytes(count: number): Uint8Array;
  /** Returns a lower-case version 4 UUID (RFC 9562). */
  uuid(): string;
}

export interface UnitStatus {
  /** The unit's systemd LoadState, such as `not-found`, `loaded` or `masked`. */
  readonly loadState: string;
  /** The unit's systemd ActiveState, such as `active`, `activating`, `failed` or `inactive`. */
  readonly activeState: string;
  readonly subState: string;
  readonly unitFileState: string;
  /** The number of automatic restarts since the unit was started. It keeps growing during a crash loop. */
  readonly restarts: number;
  readonly result: string;
  readonly mainPid: number;
  /** True if a job is queued for the unit. An inactive unit then waits for the units that it is ordered after. */
  readonly hasJob?: true;
  /**
   * The start time of the unit's main process, on this boot's monotonic clock. Absent if there has been no such
   * process.
   */
  readonly startedMs?: number;
}

export interface Systemd {
  daemonReload(): Promise<Result<void, AppError>>;
  start(unit: string, options?: { readonly noBlock?: boolean }): Promise<Result<void, AppError>>;
  stop(unit: string): Promise<Result<void, AppError>>;
  restart(unit: string): Promise<Result<void, AppError>>;
  enable(unit: string): Promise<Result<void, AppError>>;
  disable(unit: string): Promise<Result<void, AppError>>;
  resetFailed(unit: string): Promise<Result<void, AppError>>;
  status(unit: string): Promise<Result<UnitStatus, AppError>>;
  /** Returns the last lines of the unit's journal from this boot, oldest first. `sinceMs` is a wall-clock time. */
  journalTail(unit: string, lines: number, sinceMs?: number): Promise<Result<readonly string[], AppError>>;
}

export interface HttpRequest extends OutboundSettings {
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * Requests only this byte range, including after a redirect. A server may ignore it and send everything with status
   * 200.
   */
  readonly range?: { readonly offset: number; readonly length: number };
  /**
   * Receives the body of a successful response chunk by chunk instead of buffering it. `before` is the number of bytes
   * already received, and returning false stops the download. With this option, `timeoutMs` is an idle timeout.
   */
  readonly take?: (
    bytes: Uint8Array,
    progress: { readonly status: number; readonly before: number },
  ) => Promise<boolean>;
  /**
   * A token sent as `Authorization: Bearer …`, and dropped on a redirect to another host. Only this field and `basic`
   * may carry a secret to the server.
   */
  readonly bearer?: Secret;
  /** `USER:PASSWORD`, sent as `Authorization: Basic …`, and dropped on a redirect to another host. */
  readonly basic?: Secret;
  readonly timeoutMs: number;
  readonly maxBytes: number;
  /** If set, only the certificates in `trust` are trusted, not the system's. */
  readonly isTrustExclusive?: true;
  /** If set together with `isTrustExclusive`, the server's certificate need not name the URL's host. */
  readonly acceptsAnyName?: true;
  /** The client certificate and key for mutual TLS, in PEM. */
  readonly identity?: { readonly certificate: string; readonly privateKey: Secret };
  /** A JSON body. It makes the request a POST, which is never redirected. */
  readonly post?: string;
  /** If set, `post` is a JSON merge patch (RFC 7386) and is sent with PATCH. */
  readonly isPatch?: true;
  /** Ends a request early, such as a watch that would keep a stopping process alive. */
  readonly signal?: AbortSignal;
  /**
   * If true, the certificate chain and URL scheme are not checked, because the caller verifies the content by hash or
   * does not trust it anyway.
   */
  readonly isPinned?: boolean;
}

/**
 * Sends a GET, POST or PATCH request. It follows redirects only to https, or to any scheme if `isPinned` is set. Every
 * HTTP status counts as success. Error codes are `dns`, `refused`, `timeout`, `tls`, `tls-not-yet-valid`,
 * `tls-expired`, `too-large`, `redirect` and `protocol`.
 */
export type HttpClient = (request: HttpRequest) => Promise<Result<HttpClientResponse, AppError>>;

export interface HttpClientResponse {
  readonly status: number;
  readonly body: Uint8Array;
  /** The final URL after all redirects. */
  readonly url: string;
  /** The value of the `WWW-Authenticate` header. */
  readonly challenge?: string;
}

/** Calls a gRPC method, named `SERVICE/METHOD`, with an encoded message, and returns the encoded response. */
export type GrpcClient = (
  method: string,
  message: Uint8Array,
  timeoutMs: number,
) => Promise<Result<Uint8Array, AppError>>;

/** Bundles the interfaces through which a step accesses the machine. */
export interface Host {
  readonly exec: Exec;
  readonly files: Files;
  readonly large: RandomAccessFileIo;
  readonly http: HttpClient;
  readonly probeDns: DnsProbe;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly systemd: Systemd;
}

/** Returns true if the DNS server at this IP address responds to a query. Without `name`, even an error counts. */
export type DnsProbe = (query: {
  readonly server: string;
  /** A name that the server must resolve to an address of its own IP family. */
  readonly name?: string;
  readonly port?: number;
  readonly timeoutMs: number;
}) => Promise<boolean>;

/**
 * Calls `onChange` soon after any of the paths, or one of their parent directories, is written, replaced, removed or
 * created. Spurious calls are possible. The paths must be absolute but do not have to exist.
 */
export type FileWatcher = (paths: readonly string[], onChange: () => void) => { close(): void };
