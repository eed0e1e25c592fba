/** Runs one task of the volumes benchmark on a node, in a process of its own, and prints its measurement as JSON. */
import { randomBytes } from "node:crypto";
import { appendFileSync, closeSync, mkdirSync, openSync, statSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { parseDocument } from "../../../config/load.ts";
import { RUNC_ARGV } from "../../../k0s/pods/freezer.ts";
import type { Exec } from "../../../lib/core/ports.ts";
import { Secret } from "../../../lib/core/secret.ts";
import { createRealHost } from "../../../lib/host/real.ts";
import { restoreSnapshot } from "../../../restic/calls.ts";
import { readChildPids, readFileOrEmpty, runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { copySource } from "../../../supervisor/volume-backup/copy-source.ts";
import type { CopyConsistency } from "../../../supervisor/volume-backup/model.ts";
import { putInPlace } from "../../../supervisor/volume-restore/put-in-place.ts";
import { BENCH_DIRECTORY, CHANGED_MIB, DATA_DIRECTORY, MIB, type TaskMeasurement } from "./model.ts";
import { unwrap } from "../../support/unwrap.ts";

const PAGE_BYTES = 4096;
const DEFAULT_MAX_PAUSE_MS = 20_000;
const UNLIMITED_MS = 3_600_000;

const [task = "", ...args] = process.argv.slice(2);
const host = createRealHost();
const env = { RESTIC_CACHE_DIR: `${BENCH_DIRECTORY}/cache`, TMPDIR: BENCH_DIRECTORY };
const repository = {
  location: `${BENCH_DIRECTORY}/repository`,
  password: new Secret("password", "bench"),
  options: [],
  env,
};
const { document } = parseDocument("role: single", { nowMs: 0 });
let pausedMs = 0;

const pathOfFile = (index: number): string => `${DATA_DIRECTORY}/${Math.floor(index / 100)}/${index}`;

/** Hexadecimal text compresses to half its size, and no two chunks are equal. */
const createContent = (bytes: number): string => randomBytes(bytes / 2).toString("hex");

function createFiles(count: number, bytesEach: number): void {
  for (let index = 0; index < count; index++) {
    mkdirSync(dirname(pathOfFile(index)), { recursive: true });
    for (let left = bytesEach; left > 0; left -= MIB)
      appendFileSync(pathOfFile(index), createContent(Math.min(left, MIB)));
  }
}

/** Overwrites every `stride`th page, from the first file on, until CHANGED_MIB have changed. */
function changePages(stride: number): void {
  const fileBytes = statSync(pathOfFile(0)).size;
  for (let offset = 0; offset < CHANGED_MIB * MIB * stride; offset += PAGE_BYTES * stride) {
    const file = openSync(pathOfFile(Math.floor(offset / fileBytes)), "r+");
    writeSync(file, createContent(PAGE_BYTES), offset % fileBytes);
    closeSync(file);
  }
}

async function backUp(consistency: CopyConsistency, maxPauseMs: number, exec: Exec = host.exec): Promise<void> {
  const source = { kind: "directory", name: DATA_DIRECTORY } as const;
  const request = { source, path: DATA_DIRECTORY, hostname: "bench", consistency, maxPauseMs };
  ({ pausedMs } = unwrap(await copySource({ ...host, exec }, repository, request)));
}

const TASKS: Readonly<Record<string, () => unknown>> = {
  create: () => createFiles(Number(args[0]), Number(args[1])),
  restic() {
    const variables = Object.entries(env).map((entry) => entry.join("="));
    const argv = ["env", ...variables, "restic", "--quiet", `--repo=${repository.location}`, ...args];
    return runProgramOrThrow(argv, UNLIMITED_MS, repository.password.reveal());
  },
  flush: () => runProgramOrThrow(["sync", "--file-system", BENCH_DIRECTORY], UNLIMITED_MS),
  live: () => backUp("live", DEFAULT_MAX_PAUSE_MS),
  paused: () => backUp("paused", DEFAULT_MAX_PAUSE_MS),
  change() {
    let runcCalls = 0;
    return backUp("paused", UNLIMITED_MS, (request) => {
      // The first call to runc comes after the live pass and before the pause.
      if (request.argv[0] === RUNC_ARGV[0] && runcCalls++ === 0) changePages(Number(args[0]));
      return host.exec(request);
    });
  },
  async restore() {
    if (document === undefined) throw new Error("the benchmark's document is invalid");
    const path = `${BENCH_DIRECTORY}/restored`;
    const download = (staging: string) =>
      restoreSnapshot(host, repository, { id: "latest", path: DATA_DIRECTORY }, staging);
    unwrap(await putInPlace(host, document, { name: path, path }, { download, mayOverwrite: false }));
  },
};

const readPeakMib = (pid: number): number =>
  Math.round(Number(/^VmHWM:\s+(\d+)/m.exec(readFileOrEmpty(`/proc/${pid}/status`))?.[1] ?? 0) / 1024);

const run = TASKS[task];
if (run === undefined) throw new Error(`unknown task ${task}`);
let childPeakMib = 0;
const sampler = setInterval(() => {
  childPeakMib = Math.max(childPeakMib, ...readChildPids(process.pid).map(readPeakMib));
}, 50);
const startedMs = performance.now();
await run();
const wallMs = performance.now() - startedMs;
clearInterval(sampler);
const measurement: TaskMeasurement = { wallMs, pausedMs, childPeakMib, ownPeakMib: readPeakMib(process.pid) };
process.stdout.write(JSON.stringify(measurement));
