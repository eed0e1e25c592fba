/** Runs cctl in simulated time against scripted nodes in memory, and records what it sends, writes and asks. */
import { runCctlWithEnvironment } from "../../cctl/cctl.main.ts";
import { streamFromChunks } from "../../lib/archive/stream.ts";
import type { NodeHttpRequest, NodeHttpResponse, OpenNodeConnection } from "../../lib/client/connection.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createSimulatedTime } from "../cluster-model/time.ts";
import { fakeLargeFiles } from "../support/fake-large-files.ts";
import { fakeApiServerProbe, noPrograms, offlineHttp } from "../support/run-cctl.ts";
import {
  NODES,
  type Responses,
  createOperator,
  fingerprintOf,
  hostOf,
  listDefaultResponses,
  readFiles,
} from "./fixtures.ts";
import { completeResponse } from "./sample-response.ts";

/** These only check something, or upload a file that the node does not use yet. */
const HARMLESS_ROUTES = [
  "POST /v1/upgrade/spare",
  "POST /v1/registries/login",
  "PUT /v1/restore/backup",
  "POST /v1/restore/rehearsal-plan",
];
const HEADERS = new Map([["corium-version", version]]);
const REFUSAL = { status: 409, headers: HEADERS, body: JSON.stringify({ reason: "refused", error: "refused" }) };
const DEFAULT_RESPONSES = new Map(NODES.map((node) => [node, listDefaultResponses(node)]));
const HANG_MS = 6 * 3_600_000;

export interface Scene {
  readonly responses?: Responses;
  /** Further files of the operator, by path. */
  readonly files?: Readonly<Record<string, string>>;
  /** The nodes that are on. By default, all are. */
  readonly nodes?: readonly string[];
  /** The operator's reply to every question. */
  readonly reply?: string;
  /** The request that starts the change. By default, it is the first write. */
  readonly mainWrite?: string;
  /** A route, or a node's name and a route if only that node refuses it. */
  readonly refusedRoute?: string;
  /** A node's name and a route. The operator presses Ctrl-C when that node gets the request. */
  readonly interruptedAt?: string;
  readonly silentFrom?: "the start" | "the main write" | "the response to the main write";
}

interface Printed {
  out: string;
  err: string;
  all: string;
}

export interface CommandRun extends Printed {
  readonly status: number;
  readonly beforeQuestion: (Printed & { readonly question: string }) | undefined;
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** The nodes that were sent a write, in order. */
  readonly writtenNodes: readonly string[];
  readonly changedFiles: readonly string[];
  /** How long cctl ran on after the nodes went silent. */
  readonly silentMs: number;
  readonly longestMuteMs: number;
}

function respond(responses: Responses, node: string, route: string, request: NodeHttpRequest): NodeHttpResponse {
  const { method, path, onLine, onStream } = request;
  const given = responses[route] ?? responses[route.replace(" dry-run", "")] ?? {};
  const empty = { status: 200, headers: HEADERS, body: "" };
  if (given instanceof Uint8Array) {
    onStream?.(streamFromChunks(given));
    return empty;
  }
  const fields = { ...(isWrite(route) && { operation: "op1" }), ...given, ...responses[`${node} ${route}`] };
  const body = JSON.stringify(completeResponse(method, path, fields));
  onLine?.(body);
  return onLine === undefined ? { ...empty, body } : empty;
}

const isWrite = (route: string): boolean => !/^GET | dry-run$/.test(route) && !HARMLESS_ROUTES.includes(route);

export async function runCommand(line: string, scene: Scene = {}): Promise<CommandRun> {
  const { responses = {}, nodes = NODES, reply = "y", mainWrite, refusedRoute, interruptedAt, silentFrom } = scene;
  const [operator, time] = [createOperator(scene.files), createSimulatedTime()];
  const [ctrlC, writtenNodes] = [new AbortController(), new Set<string>()];
  const filesBefore = readFiles(operator);
  const [reads, writes]: [string[], string[]] = [[], []];
  const printed = { out: "", err: "", all: "" };
  let beforeQuestion: CommandRun["beforeQuestion"];
  let silentAtMs = silentFrom === "the start" ? 0 : undefined;
  let [sleeperCount, printedAtMs, longestMuteMs] = [0, 0, 0];

  const clock: Clock = {
    nowMs: () => operator.clock.nowMs() + time.nowMs(),
    monotonicMs: time.nowMs,
    async sleep(ms, signal) {
      if (time.nowMs() > HANG_MS) throw new Error(`cctl ${line} does not end`);
      sleeperCount += 1;
      await time.sleep(ms, signal);
      sleeperCount -= 1;
    },
  };
  const openConnection: OpenNodeConnection = async ({ address, timeoutMs, signal }) => {
    async function timeOut() {
      await clock.sleep(timeoutMs, signal);
      return signal?.aborted
        ? fail("interrupted", "interrupted")
        : fail("unreachable", `${address.host} did not respond`);
    }
    if (signal?.aborted === true) return fail("interrupted", "interrupted");
    const node = nodes.find((name) => hostOf(name) === address.host);
    if (node === undefined || silentAtMs !== undefined) return timeOut();
    return ok({
      fingerprint: fingerprintOf(node),
      certificate: new Uint8Array(),
      isLocked: "GET /v1/unlock" in responses,
      close: () => undefined,
      async call(request) {
        const { method, path } = request;
        const route = `${method} ${path.split("?")[0]}${path.includes("dryRun=true") ? " dry-run" : ""}`;
        (isWrite(route) ? writes : reads).push(route);
        if (isWrite(route)) writtenNodes.add(node);
        if (interruptedAt === `${node} ${route}`) ctrlC.abort();
        const isMainWrite = mainWrite === undefined ? isWrite(route) : route === mainWrite;
        if (isMainWrite && silentFrom !== undefined) silentAtMs ??= time.nowMs();
        if (isMainWrite && silentFrom === "the main write") return timeOut();
        if (refusedRoute === route || refusedRoute === `${node} ${route}`) return ok(REFUSAL);
        return ok(respond({ ...DEFAULT_RESPONSES.get(node), ...responses }, node, route, request));
      },
    });
  };
  const printTo = (stream: "out" | "err") => (text: string) => {
    printed[stream] += text;
    printed.all += text;
    [longestMuteMs, printedAtMs] = [Math.max(longestMuteMs, time.nowMs() - printedAtMs), time.nowMs()];
  };
  const io: CommandIo = {
    out: printTo("out"),
    err: printTo("err"),
    async ask(question) {
      beforeQuestion ??= { ...printed, question };
      return reply;
    },
    readStdin: async () => Buffer.from("passphrase"),
    env: { HOME: "/home/ann", USER: "ann" },
    isTerminal: false,
    columns: 80,
    signal: ctrlC.signal,
  };
  const exited = runCctlWithEnvironment(line.split(" "), io, {
    openConnection,
    files: operator.files,
    largeFiles: fakeLargeFiles(operator, () => 0),
    clock,
    heartbeatClock: { ...clock, sleep: time.sleep },
    random: realRandom,
    probeApiServer: fakeApiServerProbe,
    http: offlineHttp,
    exec: noPrograms,
  });
  const status = await time.runUntil(exited, () => sleeperCount > 0);
  const files = readFiles(operator);
  const changedFiles = Object.keys({ ...filesBefore, ...files }).filter((path) => files[path] !== filesBefore[path]);
  const silentMs = time.nowMs() - (silentAtMs ?? time.nowMs());
  return {
    ...printed,
    status,
    beforeQuestion,
    reads,
    writes,
    writtenNodes: [...writtenNodes],
    changedFiles,
    silentMs,
    longestMuteMs,
  };
}
