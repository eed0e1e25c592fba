/**
 * Runs the real `corium serve` as a bootstrapped node in its own state directory, and queries it over its root-only
 * socket.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { nodePaths } from "../../lib/core/paths.ts";
import { openState, type NodeStateStore } from "../../state/open.ts";
import { recordBaseline } from "./in-service.ts";

export interface LiveDaemonResponse {
  readonly status: number;
  readonly body: Readonly<Record<string, unknown>>;
  readonly etag: string | undefined;
}

export interface LiveDaemon {
  readonly stateDir: string;
  /** The daemon's database, opened a second time by the test. */
  readonly state: NodeStateStore;
  post(path: string, body: object, headers?: Readonly<Record<string, string>>): Promise<LiveDaemonResponse>;
  /** Fetches a route that returns one JSON object per line. */
  lines(path: string): Promise<readonly Readonly<Record<string, unknown>>[]>;
  stop(): Promise<number>;
}

const MAIN = join(import.meta.dir, "../../main.ts");

/** Starts the daemon with `document` recorded as its baseline. The records contain nothing from the test machine. */
export async function startLiveDaemon(document: string): Promise<LiveDaemon> {
  const stateDir = mkdtempSync(join(tmpdir(), "corium-live-"));
  const paths = nodePaths(stateDir, `${stateDir}/run`);
  mkdirSync(dirname(paths.database), { recursive: true });
  const opened = openState(paths);
  if (!opened.ok) throw new Error(opened.error.message);
  const state = opened.value;
  recordBaseline(state, document);
  state.meta.set("in-service-at-ms", "1");
  writeFileSync(paths.marker, "");
  writeFileSync(`${stateDir}/config.yaml`, document);
  const child = Bun.spawn(
    [process.execPath, MAIN, "serve", "--state-dir", stateDir, "--address", "127.0.0.1", "--port", "0"],
    {
      cwd: "/",
      env: { PATH: process.env["PATH"] ?? "", TMPDIR: stateDir },
      stdin: "ignore",
      stdout: "ignore",
      stderr: "pipe",
    },
  );
  await waitUntilListening(child.stderr);
  const socket = `${stateDir}/run/api.sock`;
  const fetchLocal = (path: string, more: RequestInit = {}): Promise<Response> =>
    fetch(`http://localhost${path}`, { unix: socket, ...more });
  return {
    stateDir,
    state,
    async post(path, body, headers = {}) {
      const response = await fetchLocal(path, {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify(body),
      });
      const json = (await response.json()) as Record<string, unknown>;
      return { status: response.status, body: json, etag: response.headers.get("etag") ?? undefined };
    },
    lines: async (path) =>
      (await (await fetchLocal(path)).text())
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line) as Record<string, unknown>),
    async stop() {
      child.kill("SIGTERM");
      const status = await child.exited;
      state.close();
      rmSync(stateDir, { recursive: true, force: true });
      return status;
    },
  };
}

/**
 * Waits until the daemon reports that it is listening. Later output is still read, so that the daemon never blocks on a
 * full pipe.
 */
async function waitUntilListening(stderr: ReadableStream<Uint8Array>): Promise<void> {
  const ready = Promise.withResolvers<void>();
  void (async () => {
    let output = "";
    for await (const chunk of stderr) {
      output += new TextDecoder().decode(chunk);
      if (output.includes("listening on port")) ready.resolve();
    }
    ready.reject(new Error(`it ended: ${output}`));
  })();
  await ready.promise;
}
