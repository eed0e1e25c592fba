/** Tests the scripts that protect the system from greedy pods, on a directory that stands for /proc and the cgroups. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const lib = join(import.meta.dir, "rootfs/usr/lib");
const directory = mkdtempSync(join(tmpdir(), "pod-limits-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const PODS = "sys/fs/cgroup/kubepods";
const SYSTEM = "sys/fs/cgroup/system.slice";
const MIB = 1024 * 1024;

/** Files in `bin` replace programs. */
function run(script: string, files: Record<string, string>) {
  const root = mkdtempSync(join(directory, "root-"));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`, { mode: 0o755 });
  }
  const { exitCode, stdout, stderr } = Bun.spawnSync(["sh", join(lib, "corium", script)], {
    cwd: root,
    env: { PATH: `${root}/bin:/usr/bin:/bin`, CORIUM_ROOT: root },
  });
  const readLimit = (cgroup: string) => readFileSync(join(root, PODS, cgroup, "pids.max"), "utf8").trim();
  return { exitCode, output: stdout.toString() + stderr.toString(), readLimit };
}

function limitPids(limits: Record<string, string>, files: Record<string, string> = {}) {
  const { exitCode, output, readLimit } = run("limit-pod-pids", {
    "proc/sys/kernel/threads-max": "15000",
    "proc/sys/kernel/pid_max": "4194304",
    "bin/sleep": "#!/bin/sh",
    ...Object.fromEntries(Object.entries(limits).map(([cgroup, limit]) => [`${PODS}/${cgroup}/pids.max`, limit])),
    ...files,
  });
  expect([exitCode, output]).toEqual([0, ""]);
  return readLimit;
}

test("a pod of any QoS class gets half of the PIDs, and all pods together nine tenths", () => {
  const limits = { ".": "15000", pod1: "max", "burstable/pod2": "max", "besteffort/pod3": "max", burstable: "max" };
  expect(Object.keys(limits).map(limitPids(limits))).toEqual(["13500", "7500", "7500", "7500", "max"]);
});

test("the limits follow pid_max if that is lower than threads-max", () => {
  const readLimit = limitPids({ ".": "max", pod1: "max" }, { "proc/sys/kernel/pid_max": "9000" });
  expect([".", "pod1"].map(readLimit)).toEqual(["8100", "4500"]);
});

test("the limits of a worker profile stay", () => {
  const limits = { ".": "9000", pod1: "1024", pod2: "8000" };
  expect(Object.keys(limits).map(limitPids(limits))).toEqual(Object.values(limits));
});

test("a pod that appears while the script runs is limited too", () => {
  const addPod = `#!/bin/sh\n! mkdir ${PODS}/pod2 2>/dev/null || echo max >${PODS}/pod2/pids.max`;
  expect(limitPids({ ".": "max" }, { "bin/sleep": addPod })("pod2")).toBe("7500");
});

test("a cgroup that has just been removed is skipped", () => {
  expect(limitPids({ pod2: "max" }, { [`${PODS}/pod1/other`]: "" })("pod2")).toBe("7500");
});

interface Reading {
  /** The lines of `memory.stat`, in MiB. */
  readonly stat: Record<string, number>;
  readonly stallPercent?: string;
}

/** Runs one round for each reading, and returns the MiB that each round protected. */
function protectMemory(...readings: Reading[]) {
  const files = readings.flatMap(({ stat, stallPercent = "0.00" }, round) => {
    const path = round === 0 ? SYSTEM : `later/${100 + round}`;
    const lines = Object.entries(stat).map(([name, mebibytes]) => `${name} ${mebibytes * MIB}`);
    const pressure = `some avg10=${stallPercent} avg60=99.00 avg300=99.00 total=1\nfull avg10=99.00`;
    return [
      [`${path}/memory.stat`, lines.join("\n")],
      ...(stallPercent === "unknown" ? [] : [[`${path}/memory.pressure`, pressure]]),
    ];
  });
  const nextRound = `#!/bin/sh\ncat ${SYSTEM}/memory.min; set -- later/*/*; mv "\${1%/*}"/* ${SYSTEM} 2>/dev/null`;
  const { output } = run("protect-memory", { ...Object.fromEntries(files), "bin/sleep": nextRound });
  return output
    .trim()
    .split("\n")
    .map((bytes) => Number(bytes) / MIB);
}

test("a system that does not stall keeps its own memory and 96 MiB of cache, and leaves the rest to pods", () => {
  const stat = {
    anon: 300,
    anon_thp: 100,
    file: 5000,
    file_mapped: 400,
    shmem: 10,
    kernel: 910,
    slab_reclaimable: 900,
  };
  expect(protectMemory({ stat }, { stat: { ...stat, anon: 3000 }, stallPercent: "19.99" })).toEqual([416, 3116]);
});

test("a system that stalls keeps the most that its programs have needed, for 20 rounds", () => {
  const squeezed = { stat: { anon: 200, file_mapped: 50 } };
  const calm = Array.from({ length: 20 }, () => squeezed);
  const rounds = protectMemory(
    { stat: { anon: 200, file_mapped: 400 } },
    { ...squeezed, stallPercent: "20.00" },
    ...calm,
  );
  expect(rounds).toEqual([296, ...calm.map(() => 696), 296]);
});

test("a kernel that does not measure stalls gets the full protection", () => {
  expect(protectMemory({ stat: { anon: 200, file_mapped: 400 }, stallPercent: "unknown" })).toEqual([696]);
});

test.each(["k0scontroller", "k0sworker"])(
  "%s starts both protections, and has a lower OOM score than any pod",
  (unit) => {
    const dropIn = readFileSync(join(lib, `systemd/system/${unit}.service.d/50-corium.conf`), "utf8");
    expect(dropIn).toContain("\nWants=corium-protect-memory.service corium-pod-pids.path\n");
    expect(dropIn).toContain("\nOOMScoreAdjust=-999\n");
  },
);
