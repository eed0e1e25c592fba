/**
 * An in-memory machine that behaves like a real one where it matters. Files are durable only once they are written
 * through the Files port or synced, power can fail at any call, and /etc and /run are recreated on every boot. Programs
 * are handlers, which can keep as much state as the tools they simulate.
 *
 * `fake.dieAt(7, "before")` makes the 7th call to any port throw MachineDied, and every call after it.
 * `fake.boot()` restores power and discards whatever was not durable.
 */
import { collectStream } from "../../lib/archive/stream.ts";
import { appError } from "../../lib/core/app-error.ts";
import type { ExecRequest, ExecResult, HttpClient } from "../../lib/core/ports.ts";
import { err } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { createHostCallTracker, MachineDied } from "./fake-call.ts";
import { fakeFiles } from "./fake-files.ts";
import type { FakeHost, FakeHostOptions, FakeProgram } from "./fake-host-model.ts";
import { fakeLargeFiles } from "./fake-large-files.ts";
import { fakeNft } from "./fake-nft.ts";
import { fakeSystemd } from "./fake-systemd.ts";

export { MachineDied };
export type { FakeHost, FakeHostOptions, FakeNode, FakeProgram, FakeUnit } from "./fake-host-model.ts";

/** By default, every disk is fully readable. */
const healthyDiskPrograms: Readonly<Record<string, FakeProgram>> = {
  blockdev: () => "1073741824\n",
  dd: () => "",
  pwrite: () => "",
};

export function fakeHost(options: FakeHostOptions = {}): FakeHost {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const calls = createHostCallTracker(options.onCall);
  const { call } = calls;
  let nowMs = options.nowMs ?? Date.UTC(2026, 0, 1);
  let monotonicMs = 1_000;
  let seed = 1;
  let http: HttpClient =
    options.http ?? (async (request) => err(appError("dns", `failed to resolve ${new URL(request.url).hostname}`)));
  const programs = new Map<string, FakeProgram>(
    Object.entries({ ...healthyDiskPrograms, nft: fakeNft, ...options.programs }),
  );
  const disk = fakeFiles({
    call,
    image: options.files ?? {},
    keptEtc: options.keptEtc === undefined ? "/var/lib/corium/etc" : (options.keptEtc ?? undefined),
    nowMs: () => nowMs,
    ...(options.onWrite === undefined ? {} : { onWrite: options.onWrite }),
  });
  const units = fakeSystemd(options.units ?? {}, {
    call,
    hasFile: (path) => disk.node(path) !== undefined,
    host: () => fake,
    ...(options.newUnits === undefined ? {} : { newUnits: options.newUnits }),
  });

  async function exec(rawRequest: ExecRequest): Promise<ExecResult> {
    const isStreamed = typeof rawRequest.stdin === "object" && Symbol.asyncIterator in rawRequest.stdin;
    const request = isStreamed ? { ...rawRequest, stdin: await collectStream(rawRequest.stdin) } : rawRequest;
    const base: ExecResult = {
      argv: request.argv,
      exitCode: 0,
      signal: null,
      stdout: "",
      stderr: "",
      timedOut: false,
      truncated: false,
      durationMs: 1,
    };
    const run = async (): Promise<ExecResult> => {
      const name = request.argv[0] ?? "";
      // Catch k0s calls without a timeout here too, because the source checks cannot see an argv that is built
      // elsewhere.
      if (/(^|\/)k0s$/.test(name) && request.timeoutMs === undefined) {
        throw new Error(`${request.argv.join(" ")} may never return: call it through k0s/call.ts`);
      }
      const program = programs.get(name) ?? programs.get(name.slice(name.lastIndexOf("/") + 1));
      if (program === undefined) return { ...base, exitCode: null, failure: "not-found" };
      const { stdin } = request;
      const stdinText =
        stdin instanceof Secret
          ? stdin.reveal()
          : stdin instanceof Uint8Array
            ? decoder.decode(stdin)
            : typeof stdin === "string"
              ? stdin
              : "";
      const output = await program({ ...request, stdinText }, fake);
      return typeof output === "string" ? { ...base, stdout: output } : { ...base, ...output };
    };
    const failure = (): ExecResult => ({ ...base, exitCode: 1, stderr: `${request.argv[0]}: Input/output error\n` });
    return call(`exec ${request.argv.join(" ")}`, run, failure);
  }

  function boot(): void {
    calls.revive();
    monotonicMs = 1_000;
    disk.boot();
    units.boot();
  }

  const fake: FakeHost = {
    exec,
    files: disk.files,
    large: fakeLargeFiles({ ...disk, exec }, options.freeBytes ?? (() => 2 ** 40)),
    systemd: units.systemd,
    probeDns: async () => false,
    http: (request) =>
      call(
        `http ${request.url}`,
        () => http(request),
        () => err(appError("refused", "connection refused")),
      ),
    clock: {
      nowMs: () => nowMs,
      monotonicMs: () => monotonicMs,
      // Sleeping only advances the clock. It also yields, so that the awaited event can happen.
      sleep: async (ms, signal) => {
        if (calls.isDead) throw new MachineDied("clock.sleep");
        if (signal?.aborted !== true) {
          nowMs += ms;
          monotonicMs += ms;
        }
        await new Promise((go) => setImmediate(go));
      },
    },
    random: {
      bytes: (count) => Uint8Array.from({ length: count }, () => (seed = (seed * 48_271) % 2_147_483_647) & 0xff),
      uuid: () => {
        const hex = Array.from({ length: 32 }, () =>
          ((seed = (seed * 48_271) % 2_147_483_647) & 0xf).toString(16),
        ).join("");
        return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-a${hex.slice(17, 20)}-${hex.slice(20)}`;
      },
    },
    calls: calls.names,
    text: disk.text,
    node: disk.node,
    paths: disk.paths,
    put: disk.put,
    drop: disk.drop,
    sync: disk.sync,
    unitTable: units.unitTable,
    programs,
    setHttp: (next) => {
      http = next;
    },
    setNow: (next) => {
      nowMs = next;
    },
    dieAt: (count, when = "before") => calls.fateAt(count, when),
    failAt: (count) => calls.fateAt(count, "fails"),
    get isTearing() {
      return calls.isTearing;
    },
    respawn: () => calls.revive(),
    boot,
    crash: boot,
  };
  return fake;
}
