/**
 * Runs `cctl ui` in this process, with an on-disk store and story nodes, which are real daemons on in-memory machines.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCctlWithEnvironment } from "../../cctl/cctl.main.ts";
import {
  type UiRpcMethods,
  UI_SESSION_KEY_HEADER,
  type OverviewNodeRow,
  type UiErrorBody,
} from "../../cctl/ui/model.ts";
import { openNodeConnection } from "../../lib/client/connection.ts";
import { realClock } from "../../lib/host/clock.ts";
import { createRealFiles } from "../../lib/host/files.ts";
import { realLargeFiles } from "../../lib/host/large-files.ts";
import { realRandom } from "../../lib/host/random.ts";
import type { Clock } from "../../lib/core/ports.ts";
import type { StatusCollectors } from "../../supervisor/status/sources.ts";
import packageJson from "../../package.json" with { type: "json" };
import { type BootstrapInputs, type StoryNode, startStoryNode } from "../stories/story-node.ts";
import { until } from "../../sandbox/until.ts";
import { fakeApiServerProbe, noPrograms, offlineHttp } from "./run-cctl.ts";

export const uiNodeDocument = (name: string): string =>
  `role: single\ncluster: { name: shop }\nnode: { name: ${name} }\n`;

export interface RunningUi {
  readonly origin: string;
  readonly file: string;
  readonly token: () => string;
  /** Returns everything that `cctl ui` has printed. */
  readonly said: () => string;
  readonly stop: () => Promise<number>;
}

export type UiTestSite = Awaited<ReturnType<typeof createUiTestSite>>;

/** Sets up an operator's home directory to which nodes can be added. `clock` is the clock that cctl uses. */
export async function createUiTestSite(clock: Clock = realClock) {
  const home = mkdtempSync(join(tmpdir(), "corium-ui-"));
  const closers: (() => Promise<unknown>)[] = [];

  function start(argv: readonly string[], env: Readonly<Record<string, string>> = {}) {
    const stopping = new AbortController();
    let said = "";
    const emit = (text: string): void => void (said += text);
    const io = { out: emit, err: emit, readStdin: async () => Buffer.from(""), isTerminal: false, columns: 80 };
    const machine = {
      files: createRealFiles(),
      largeFiles: realLargeFiles,
      openConnection: openNodeConnection,
      probeApiServer: fakeApiServerProbe,
      http: offlineHttp,
      exec: noPrograms,
      clock,
      random: realRandom,
    };
    const ended = runCctlWithEnvironment(
      argv,
      { ...io, env: { HOME: home, USER: "ann", ...env }, signal: stopping.signal },
      machine,
    );
    return { ended, said: () => said, stopping };
  }

  async function cctl(...argv: readonly string[]): Promise<{ readonly status: number; readonly said: string }> {
    const { ended, said } = start(argv);
    return { status: await ended, said: said() };
  }

  await cctl("pki", "init");
  return {
    home,
    cctl,
    /** Adds an enrolled, bootstrapped node. */
    async addNode(
      name: string,
      collectors: Partial<StatusCollectors> = {},
      text = uiNodeDocument(name),
      inputs: BootstrapInputs = {},
    ): Promise<StoryNode> {
      const node = await startStoryNode(collectors, "127.0.0.1", packageJson.version);
      // Use real time, so that a client following the node does not fast-forward its clock by days.
      const own = { ...node.machine.clock };
      node.machine.clock.nowMs = () => Date.now();
      node.machine.clock.sleep = (ms, signal) => own.sleep(ms, signal).then(() => Bun.sleep(Math.min(ms, 100)));
      const claim = ["--code", node.code(), "--fingerprint", node.fingerprint, "--name", name];
      const enrolled = await cctl("enroll", node.address, ...claim);
      if (enrolled.status !== 0) throw new Error(enrolled.said);
      node.bootstrap(text, inputs);
      let closed: Promise<void> | undefined;
      const close = (): Promise<void> => (closed ??= node.close());
      closers.push(close);
      return { ...node, close };
    },
    async ui(argv: readonly string[] = ["--no-open"], env: Readonly<Record<string, string>> = {}): Promise<RunningUi> {
      const { ended, said, stopping } = start(["ui", ...argv], env);
      const stop = (): Promise<number> => (stopping.abort(), ended);
      closers.push(stop);
      await until("cctl ui says something", async () => said() !== "", { everyMs: 10 });
      return { ...parseUiStartupOutput(said()), said, stop };
    },
    async close(): Promise<void> {
      for (const close of closers.toReversed()) await close();
      rmSync(home, { recursive: true });
    },
  };
}

/** Parses the address and token file from the output of `cctl ui`. */
export function parseUiStartupOutput(output: string): Pick<RunningUi, "origin" | "file" | "token"> {
  const [, origin, file] = /(http:\S+) .*\n(.*)\n/.exec(output) ?? [];
  if (origin === undefined || file === undefined) throw new Error(output);
  return { origin, file, token: () => /#token=([\w-]+)/.exec(readFileSync(file, "utf8"))?.[1] ?? "" };
}

export type UiTestSession = Awaited<ReturnType<typeof openUiSession>>;

/** Opens a session as the web page does, without a browser. */
export async function openUiSession({ origin, token }: Pick<RunningUi, "origin" | "token">) {
  const login = await fetch(`${origin}/session`, { method: "POST", headers: { origin }, body: `"${token()}"` });
  const cookie = login.headers.get("set-cookie")?.split(";")[0] ?? "";
  const headers = { origin, cookie, [UI_SESSION_KEY_HEADER]: (await login.json()) as string };
  const post = (path: string, body: unknown): Promise<Response> =>
    fetch(origin + path, { method: "POST", headers, body: JSON.stringify(body) });
  /** Makes a UI call, and throws if it is refused. */
  async function call<Name extends keyof UiRpcMethods>(
    name: Name,
    input: UiRpcMethods[Name]["asks"],
  ): Promise<UiRpcMethods[Name]["gets"]> {
    const response = await post(`/call/${name}`, input);
    const value: unknown = await response.json();
    if (!response.ok) throw new Error(`${response.status}: ${(value as UiErrorBody).problem}`);
    return value as UiRpcMethods[Name]["gets"];
  }
  const overview = () => call("overview", { isUrgent: false });
  /** Waits until the node's row satisfies `isWanted`. By default, it waits until the node has been polled. */
  const row = (
    name: string,
    isWanted = (found: OverviewNodeRow): boolean => found.pollCount > 0,
  ): Promise<OverviewNodeRow> =>
    until(
      `the row of ${name}`,
      async () => (await overview()).nodes.find((each) => each.name === name && isWanted(each)),
      {
        everyMs: 20,
      },
    );
  return { headers, post, call, overview, row };
}
