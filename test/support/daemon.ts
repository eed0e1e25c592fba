/** Runs the compiled `corium serve` as systemd would, with a separate state directory for each daemon. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { openState, type NodeStateStore } from "../../state/open.ts";
import { recordBaseline } from "./in-service.ts";
import { installTestBinary } from "./test-binary.ts";

export interface TestDaemon {
  readonly stateDir: string;
  readonly child: Bun.Subprocess<"ignore", "ignore", "pipe">;
  readonly port: number;
  readonly fingerprint: string;
  readonly said: () => string;
  get(path: string): Promise<{ readonly status: number; readonly body: Readonly<Record<string, unknown>> }>;
  enrollment(): { readonly code?: string; readonly fingerprint?: string };
}

export interface DaemonHarness {
  readonly folder: string;
  readonly corium: string;
  readonly newStateDir: () => string;
  /** Starts a daemon and waits until it listens or exits. */
  readonly start: (stateDir?: string, env?: Readonly<Record<string, string>>, cwd?: string) => Promise<TestDaemon>;
  readonly stop: (daemon: TestDaemon, signal?: "SIGTERM" | "SIGKILL") => Promise<number>;
  /** Call `build` in `beforeAll` and `dispose` in `afterAll`. */
  readonly build: () => void;
  readonly dispose: () => Promise<void>;
}

export function createDaemonHarness(): DaemonHarness {
  const folder = mkdtempSync(join(tmpdir(), "corium-serve-"));
  const corium = join(folder, "corium");
  const running = new Set<Bun.Subprocess>();
  let count = 0;
  const newStateDir = (): string => join(folder, `state-${(count += 1)}`);
  return {
    folder,
    corium,
    newStateDir,
    build: () => installTestBinary(corium),
    async dispose() {
      for (const child of running) {
        child.kill("SIGKILL");
        await child.exited;
      }
      rmSync(folder, { recursive: true, force: true });
    },
    async start(stateDir = newStateDir(), env = {}, cwd = folder) {
      const child = Bun.spawn([corium, "serve", "--state-dir", stateDir, "--address", "127.0.0.1", "--port", "0"], {
        cwd,
        env: { PATH: process.env["PATH"] ?? "", TMPDIR: folder, ...env },
        stdin: "ignore",
        stdout: "ignore",
        stderr: "pipe",
      });
      running.add(child);
      let stderr = "";
      const listening = Promise.withResolvers<void>();
      void (async () => {
        for await (const chunk of child.stderr) {
          stderr += new TextDecoder().decode(chunk);
          if (stderr.includes("listening on port")) listening.resolve();
        }
        listening.resolve();
      })();
      await listening.promise;
      const found = /listening on port (\d+), fingerprint (\S+)/.exec(stderr);
      return {
        stateDir,
        child,
        port: Number(found?.[1] ?? 0),
        fingerprint: found?.[2] ?? "",
        said: () => stderr,
        async get(path) {
          const response = await fetch(`http://localhost${path}`, { unix: join(stateDir, "run/api.sock") });
          return { status: response.status, body: (await response.json()) as Record<string, unknown> };
        },
        enrollment: () =>
          JSON.parse(readFileSync(join(stateDir, "run/enrolment.json"), "utf8")) as Record<string, string>,
      };
    },
    async stop(daemon, signal = "SIGTERM") {
      daemon.child.kill(signal);
      const status = await daemon.child.exited;
      running.delete(daemon.child);
      return status;
    },
  };
}

/** Gives the daemon that starts on this directory an existing certificate. */
export function writeServerCertificate(stateDir: string, { privateKey, certificate }: CertificateAndKey): void {
  mkdirSync(join(stateDir, "api"), { recursive: true });
  writeFileSync(join(stateDir, "api/server.pem"), privateKey + certificate, { mode: 0o600 });
}

/** Fills a state directory as a bootstrap with this document would. */
export function writeBootstrappedState(
  stateDir: string,
  text: string,
  {
    rendered = {},
    also,
  }: { readonly rendered?: AppliedConfigBaseline["rendered"]; readonly also?: (state: NodeStateStore) => void } = {},
): void {
  mkdirSync(stateDir, { recursive: true });
  const paths = nodePaths(stateDir);
  writeFileSync(join(stateDir, "config.yaml"), text);
  const opened = openState(paths);
  if (!opened.ok) throw new Error(opened.error.message);
  const state = opened.value;
  recordBaseline(state, text, { hostname: hostname(), rendered, renderVersion: RENDER_VERSION, atMs: Date.now() });
  state.meta.set("in-service-at-ms", "1");
  also?.(state);
  writeFileSync(paths.marker, "");
  state.close();
}
