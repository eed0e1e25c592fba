import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { turnOfCommit } from "./commit-turn.ts";
import { findTestFiles } from "./files.ts";
import { testNeeding } from "./needs.ts";
import { commitsUntil, dueLines, MACHINE_FILES, plannedSeconds, shortName, TURN_SECONDS, TURNS } from "./turns.ts";

const repository = join(import.meta.dir, "../..");
const files = findTestFiles(repository);
const paths = files.map(({ path }) => path);
const turns = Array.from({ length: TURNS }, (_, at) => at + 1);
const filesOf = (turn: number) => files.filter(({ path }) => commitsUntil(path, turn) === 0);
const directory = mkdtempSync(join(tmpdir(), "corium-turns-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function list(...argv: string[]) {
  const ran = Bun.spawnSync([process.execPath, "test/run.ts", "--list", ...argv], { cwd: repository });
  const listed: string[] = ran.stdout.toString().match(/\S+\.test\.ts$/gm) ?? [];
  return { exitCode: ran.exitCode, stderr: ran.stderr.toString(), listed };
}

test("each file with a virtual machine has a row in turns.ts, and each row a file", () => {
  const machines = files.filter(({ kind }) => kind === "vm").map(({ path }) => path);
  expect([...MACHINE_FILES.keys()].toSorted()).toEqual(machines);
});

testNeeding(["git"], "no test file is started by nothing: any ten commits in a row run all of them", () => {
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=t", "-c", "user.email=t@example.net", ...args], { cwd: directory });
  git("init", "-q");
  expect(turnOfCommit(directory)).toEqual({ number: 1, reason: "git names no commit here" });
  const runs = Array.from({ length: 19 }, () => {
    git("commit", "-q", "--allow-empty", "--no-gpg-sign", "-m", "one more");
    return filesOf(turnOfCommit(directory).number);
  });
  for (let first = 0; first < 10; first += 1)
    expect(new Set(runs.slice(first, first + 10).flat()).size).toBe(files.length);
  git("clone", "-q", "--depth", "1", `file://${directory}`, "shallow");
  const shallow = turnOfCommit(join(directory, "shallow"));
  expect([turns.includes(shallow.number), shallow.reason]).toEqual([true, "by the hash, in a shallow clone"]);
});

test.each(turns)("turn %i brings a node into service, cuts the power, and is not planned too full", (turn) => {
  const names = filesOf(turn).map(({ path }) => shortName(path));
  expect(names).toContain("power-cuts");
  expect(names).toContainEqual(expect.stringMatching(/^(day-two|verbs|two-sites|cluster\/.+)$/));
  expect(plannedSeconds(filesOf(turn))).toBeLessThanOrEqual(TURN_SECONDS);
});

test("two files are planned side by side, a third after the shorter, and a cluster after all", () => {
  const planned = (...names: string[]) =>
    plannedSeconds(names.map((name) => ({ path: `test/qemu/${name}.vm.test.ts` })));
  const [short = 0, middle = 0, long = 0] = ["boot", "luks", "raid"]
    .map((name) => planned(name))
    .toSorted((a, b) => a - b);
  expect(short).toBeGreaterThan(0);
  expect(planned("boot", "luks", "raid")).toBe(Math.max(long, middle + short));
  expect(planned("boot", "two-sites")).toBe(planned("boot") + planned("two-sites"));
});

test.each(turns)("after turn %i each file that did not run is named once, with a turn that runs it", (turn) => {
  const named = dueLines(paths, turn).flatMap((line) => {
    const [, due = "", text = ""] = /^due in turn (\d+): (.+)$/.exec(line) ?? [];
    const names = text.split(", ");
    expect(turns).toContain(Number(due));
    expect(filesOf(Number(due)).map(({ path }) => shortName(path))).toEqual(expect.arrayContaining(names));
    return names;
  });
  const ran = filesOf(turn).map(({ path }) => shortName(path));
  expect([...named, ...ran].toSorted()).toEqual(paths.map(shortName).toSorted());
});

test("--turn runs that turn, --all everything, and a file that is named runs whose turn it may be", () => {
  expect(list("--turn", "4").listed).toEqual(filesOf(4).map(({ path }) => path));
  expect(list("--all").listed).toEqual(paths);
  expect(list("qemu/cluster/").listed).toHaveLength(4);
});

test("a slow reader lost the runner's last lines", () => {
  // The pipe is nearly full before the runner begins, and is not read for a while.
  const line = '{ head -c 60000 /dev/zero; "$0" test/run.ts --list --all; } | { sleep 3; tail -n 1; }';
  const last = execFileSync("sh", ["-c", line, process.execPath], { cwd: repository, encoding: "utf8" });
  expect(last).toEndWith(` ${paths.at(-1) ?? ""}\n`);
});

test.each(["--turn 0", "--turn 11", "--turn x", "--turn 2 --all", "--jobs x", "--al", "no-such-file"])(
  "%s is refused",
  (line) =>
    expect(list(...line.split(" "))).toEqual({ exitCode: 2, stderr: expect.stringContaining("usage: "), listed: [] }),
);
