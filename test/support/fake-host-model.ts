/** The types of the fake host. fake-host.ts implements its behavior. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ExecRequest, ExecResult, FileStat, Host, HttpClient } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { InjectedFault } from "./fake-call.ts";

export interface FakeNode {
  readonly kind: FileStat["kind"];
  readonly content: Uint8Array;
  readonly target?: string;
  readonly mode: number;
  readonly owner: string;
  readonly mtimeMs: number;
}

export interface FakeUnit {
  activeState: string;
  subState: string;
  loadState: string;
  isEnabled: boolean;
  restarts: number;
  result: string;
  mainPid: number;
  journal: string[];
  /** The time of its last start, on the monotonic clock. */
  startedMs?: number;
  /** Runs on start and restart. Its result decides whether the unit becomes active or fails. */
  onStart?: (fake: FakeHost) => Result<void, AppError>;
  /**
   * Decides for each run when and why the process exits by itself. `restarts` is the number of restarts so far. systemd
   * restarts it ten seconds later, as the units from `k0s install` specify.
   */
  ends?: (restarts: number, fake: FakeHost) => { readonly afterMs: number; readonly says: string } | undefined;
  /** Runs on stop, even if the unit is not active. */
  onStop?: (fake: FakeHost) => void;
}

/**
 * A handler that simulates a program. Returning a string means that stdout with exit status 0. A program without a
 * handler gives `failure: "not-found"`.
 */
export type FakeProgram = (
  request: ExecRequest & { readonly stdinText: string },
  fake: FakeHost,
) => string | Partial<ExecResult> | Promise<string | Partial<ExecResult>>;

export interface FakeHostOptions {
  /** The files that the image and hardware provide. They are present on every boot, even in /etc and /run. */
  readonly files?: Readonly<Record<string, string | Uint8Array>>;
  readonly programs?: Readonly<Record<string, FakeProgram>>;
  readonly units?: Readonly<Record<string, Partial<FakeUnit>>>;
  /** Defines the behavior of a unit whose file is written during the test. */
  readonly newUnits?: (name: string) => Partial<FakeUnit>;
  readonly http?: HttpClient;
  readonly nowMs?: number;
  /** The free space on each filesystem. The default is 1 TiB. */
  readonly freeBytes?: () => number;
  /** Works like `createRealHost({keptEtc})`. The default is `/var/lib/corium/etc`, and `null` persists nothing. */
  readonly keptEtc?: string | null;
  /** Called before each call to a host port. */
  readonly onCall?: () => void;
  /** Called for each path that the Files port writes durably or removes. */
  readonly onWrite?: (path: string, node: FakeNode | undefined) => void;
}

export interface FakeHost extends Host {
  /** Every call of a port so far, in order: `files.write /etc/hostname`, `exec mdadm --create …`. */
  readonly calls: readonly string[];
  /** Returns a file's current content, or undefined if it does not exist. */
  text(path: string): string | undefined;
  node(path: string): FakeNode | undefined;
  /** Returns the sorted paths of all files, optionally limited to one directory. */
  paths(below?: string): readonly string[];
  /**
   * Writes a file as a program would, so it is lost on power loss unless `sync` is called. Parent directories are
   * implied.
   */
  put(path: string, content: string | Uint8Array, node?: Partial<FakeNode>): void;
  /** Deletes a file as a program would. */
  drop(path: string): void;
  /** Makes all current content durable, like sync(2). */
  sync(): void;
  readonly unitTable: Map<string, FakeUnit>;
  readonly programs: Map<string, FakeProgram>;
  setHttp(http: HttpClient): void;
  setNow(nowMs: number): void;
  /** Loses power at the `count`-th call from now: `before` it takes effect, `during` it, or right `after` it. */
  dieAt(count: number, when?: Exclude<InjectedFault, "fails">): void;
  /** Makes the `count`-th call from now fail with its port's usual error and have no effect. */
  failAt(count: number): void;
  /** True if power will be lost during the current call. A fake program can check this to leave its work unsynced. */
  readonly isTearing: boolean;
  /** Simulates a crash of the process only. The machine keeps running, and the next process finds it unchanged. */
  respawn(): void;
  /**
   * Simulates power returning. Unsynced data, /run and the non-persistent parts of /etc are lost, and enabled units
   * start.
   */
  boot(): void;
  /** An alias of `boot`, for tests that describe the moment when power is lost. */
  crash(): void;
}
