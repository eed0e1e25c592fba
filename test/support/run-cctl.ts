/**
 * Runs the whole cctl client in this process, with real TLS and an in-memory store and documents. Large files are real.
 */
import { runCctlWithEnvironment } from "../../cctl/cctl.main.ts";
import { type OpenNodeConnection, openNodeConnection } from "../../lib/client/connection.ts";
import { realLargeFiles } from "../../lib/host/large-files.ts";
import { realRandom } from "../../lib/host/random.ts";
import type { ApiServerProbe } from "../../lib/core/api-server-probe.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Exec, HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import type { FakeHost } from "./fake-host.ts";

export interface CctlResult {
  readonly status: number;
  readonly out: string;
  readonly err: string;
  /** Standard output and standard error, interleaved in the order they were printed. */
  readonly all: string;
}

export interface CctlRunOptions {
  /** The user's replies, one per prompt. If it is absent, the session is not interactive. */
  readonly answers?: readonly string[];
  /** Runs while a question is open. */
  readonly beforeAnswer?: () => unknown;
  /** Replaces TLS, for nodes that exist only in memory. */
  readonly openConnection?: OpenNodeConnection;
  /** Receives the output as it is printed, for a run that may never end. */
  readonly onPrint?: (text: string) => void;
  readonly stdin?: string;
  readonly home?: string;
  readonly isTerminal?: boolean;
  /** Aborting this signal simulates Ctrl-C. */
  readonly signal?: AbortSignal;
  readonly probeApiServer?: ApiServerProbe;
  readonly http?: HttpClient;
  readonly exec?: Exec;
}

/** Succeeds without any traffic, because the kubeconfigs of tests name addresses that are not ours. */
export const fakeApiServerProbe: ApiServerProbe = async () => ok(undefined);

/** Fails without any traffic, for the same reason. */
export const offlineHttp: HttpClient = async () => fail("refused", "connection refused");

export const noPrograms: Exec = async ({ argv }) => ({
  argv,
  exitCode: null,
  signal: null,
  stdout: "",
  stderr: "",
  timedOut: false,
  truncated: false,
  durationMs: 0,
  failure: "not-found",
});

export async function runCctl(
  host: Pick<FakeHost, "files" | "clock">,
  argv: readonly string[],
  options: CctlRunOptions = {},
): Promise<CctlResult> {
  let out = "";
  let err = "";
  let all = "";
  const remainingAnswers = [...(options.answers ?? [])];
  const print = (text: string): void => {
    out += text;
    all += text;
    options.onPrint?.(text);
  };
  const printError = (text: string): void => {
    err += text;
    all += text;
    options.onPrint?.(text);
  };
  const io: CommandIo = {
    out: print,
    err: printError,
    readStdin: async () => Buffer.from(options.stdin ?? ""),
    ...(options.answers === undefined
      ? {}
      : {
          ask: async (question: string) => {
            await options.beforeAnswer?.();
            const answer = remainingAnswers.shift();
            printError(`${question}${answer ?? ""}\n`);
            return answer;
          },
          askSecret: async (question: string) => {
            printError(`${question}\n`);
            return remainingAnswers.shift();
          },
        }),
    env: { HOME: options.home ?? "/home/ann", USER: "ann" },
    isTerminal: options.isTerminal ?? false,
    columns: 80,
    signal: options.signal ?? new AbortController().signal,
  };
  const status = await runCctlWithEnvironment(argv, io, {
    openConnection: options.openConnection ?? openNodeConnection,
    files: host.files,
    largeFiles: realLargeFiles,
    clock: host.clock,
    random: realRandom,
    probeApiServer: options.probeApiServer ?? fakeApiServerProbe,
    http: options.http ?? offlineHttp,
    exec: options.exec ?? noPrograms,
  });
  return { status, out, err, all };
}
