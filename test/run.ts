/**
 * Runs test files, each in a process of its own: fast ones side by side, then those on loop devices one by one, then the
 * virtual machines whose turn it is. The last line is `N passed, N failed`; its numbers come from the reports of the
 * files it expected, not from what they print.
 */
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildTestImage } from "./qemu/harness/image.ts";
import { installedDisk } from "./qemu/harness/installed.ts";
import { onAnotherMachine } from "./qemu/harness/qemu.ts";
import { EMULATOR_FLAW_SAID } from "./qemu/harness/serial.ts";
import { type Choice, choose, USAGE } from "./runner/choose.ts";
import type { TestClass, TestFile } from "./runner/files.ts";
import { isMet } from "./runner/needs.ts";
import { judge, type Verdict } from "./runner/report.ts";
import { dueLines, MACHINES_AT_ONCE, orderOf, plannedSeconds, shortName, TURNS } from "./runner/turns.ts";

const repository = join(import.meta.dir, "..");
const reports = join(repository, "out/test");
const alive = new Set<number>();

/** Settles once the last line is out: an exit before that would cut off what a pipe has not taken yet. */
let written: Promise<unknown> = Promise.resolve();

const say = (text: string): void => {
  written = new Promise((resolve) => {
    process.stdout.write(`${text}\n`, resolve);
  });
};

/** The file and all it started: they are one process group. */
function killGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // Gone already.
  }
}

async function runFile(file: TestFile): Promise<{ readonly verdict: Verdict; readonly output: string }> {
  const base = join(reports, file.path.replaceAll("/", "_"));
  const report = `${base}.xml`;
  rmSync(report, { force: true });
  const argv = [process.execPath, "test", "--isolate", "--timeout", file.kind === "fast" ? "60000" : "120000"];
  argv.push("--reporter=junit", `--reporter-outfile=${report}`, `./${file.path}`);
  // A file, not a pipe: what a test leaves running could hold a pipe open for ever.
  const log = openSync(`${base}.log`, "w");
  const child = Bun.spawn(argv, {
    cwd: repository,
    stdin: "ignore",
    stdout: log,
    stderr: log,
    detached: true,
    // As it is now: without this a child gets what this process was started with.
    env: { ...process.env },
  });
  alive.add(child.pid);
  let isOverBudget = false;
  const timer = setTimeout(() => {
    isOverBudget = true;
    killGroup(child.pid);
  }, file.budgetSeconds * 1000);
  await child.exited;
  clearTimeout(timer);
  killGroup(child.pid);
  alive.delete(child.pid);
  closeSync(log);
  const xml = existsSync(report) ? readFileSync(report, "utf8") : undefined;
  const ending = { exitCode: child.exitCode, isOverBudget, budgetSeconds: file.budgetSeconds };
  return {
    verdict: judge(xml === undefined ? ending : { ...ending, xml }, isMet),
    output: readFileSync(`${base}.log`, "utf8").trimEnd(),
  };
}

interface Total {
  passed: number;
  failed: number;
  skipped: number;
  readonly ran: TestFile[];
}

async function runOne(file: TestFile, total: Total, of: number): Promise<void> {
  const started = performance.now();
  if (file.kind === "vm") say(`     …  ${file.path} (at most ${file.budgetSeconds} s)`);
  const { verdict, output } = await onAnotherMachine(() => runFile(file), {
    isBroken: (ran) => ran.verdict.failed > 0 && ran.output.includes(EMULATOR_FLAW_SAID),
    again: (ran) => {
      say(`        ${file.path}: ${EMULATOR_FLAW_SAID}; the whole file once more, after`);
      for (const problem of ran.verdict.problems) say(`        ${problem}`);
      const log = join(reports, `${file.path.replaceAll("/", "_")}.log`);
      renameSync(log, `${log}.broken`);
    },
  });
  const seconds = ((performance.now() - started) / 1000).toFixed(1).padStart(6);
  total.ran.push(file);
  total.passed += verdict.passed;
  total.failed += verdict.failed;
  total.skipped += verdict.skipped;
  const word = verdict.failed > 0 ? "FAIL" : "ok";
  say(`${seconds}s ${word.padEnd(4)} ${String(total.ran.length).padStart(3)}/${of}  ${file.path} (${verdict.passed})`);
  for (const reason of verdict.reasons) say(`          skipped: ${reason}`);
  if (verdict.failed === 0) return;
  say(
    output
      .split("\n")
      .map((line) => `        | ${line}`)
      .join("\n"),
  );
  for (const problem of verdict.problems) say(`        ${problem}`);
}

async function runAll(files: readonly TestFile[], jobs: number, total: Total, of: number): Promise<void> {
  const queue = [...files];
  const worker = async (): Promise<void> => {
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) await runOne(file, total, of);
  };
  await Promise.all(Array.from({ length: jobs }, worker));
}

type Build = { readonly directory: string } | { readonly problem: string };

/**
 * Image and installed disk are made once for all files, beside the fast tests: most of a first build waits for
 * packages. Each file would make them by itself otherwise.
 */
async function buildImage(): Promise<Build> {
  try {
    const image = await buildTestImage();
    say("        the image of the tests is built");
    await installedDisk(image);
    say("        it installed itself to the disk that the machines' tests start from");
    return { directory: dirname(image.iso) };
  } catch (error) {
    return { problem: String(error) };
  }
}

async function runMachines(
  files: readonly TestFile[],
  image: Promise<Build> | undefined,
  jobs: number,
  total: Total,
  of: number,
): Promise<void> {
  let wanted = files;
  const build = await image;
  if (build !== undefined && "directory" in build) process.env["CORIUM_VM_IMAGE"] = build.directory;
  if (build !== undefined && "problem" in build) {
    say(build.problem);
    total.failed += 1;
    wanted = files.filter((file) => !file.needsImage);
  }
  const { together, alone } = orderOf(wanted);
  await runAll(together, Math.min(jobs, MACHINES_AT_ONCE), total, of);
  await runAll(alone, 1, total, of);
}

function close({ asked, turn }: Choice, total: Total): void {
  say(`${total.ran.length} of ${asked.length} test files ran, in ${Math.round(performance.now() / 60_000)} min`);
  if (turn !== undefined) {
    const machines = total.ran.filter(({ kind }) => kind === "vm").map(({ path }) => shortName(path));
    say(`virtual machines of turn ${turn.number}: ${machines.join(", ") || "none ran"}`);
    const paths = asked.map(({ path }) => path);
    for (const line of dueLines(paths, turn.number)) say(`  ${line}`);
    say("`./dev test --turn N` runs another turn, `./dev test qemu/NAME` one file, `./dev test --all` everything");
  }
  const skipped = total.skipped === 0 ? "" : `, ${total.skipped} skipped`;
  say(`${total.passed} passed, ${total.failed} failed${skipped}`);
}

async function run(choice: Choice): Promise<number> {
  const { files, turn, jobs } = choice;
  mkdirSync(reports, { recursive: true });
  // For a file that shares its own cases out among the turns.
  process.env["CORIUM_TURN"] = String(turn?.number ?? "");
  process.env["CORIUM_ROUND"] = turn === undefined ? "" : String(turn.round ?? 0);
  const total: Total = { passed: 0, failed: 0, skipped: 0, ran: [] };
  const of = (kind: TestClass): readonly TestFile[] => files.filter((file) => file.kind === kind);
  const image = of("vm").some((file) => file.needsImage) ? buildImage() : undefined;
  await runAll(of("fast"), jobs, total, files.length);
  await runAll(of("loop"), 1, total, files.length);
  await runMachines(of("vm"), image, jobs, total, files.length);
  if (total.ran.length !== files.length || files.length === 0) {
    say(`${files.length} test files were expected, ${total.ran.length} ran`);
    total.failed += 1;
  }
  close(choice, total);
  return total.failed === 0 ? 0 : 1;
}

async function main(argv: readonly string[]): Promise<number> {
  if (argv.includes("--help") || argv.includes("-h")) {
    say(USAGE);
    return 0;
  }
  let choice: Choice;
  try {
    choice = choose(repository, argv);
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n${USAGE}\n`);
    return 2;
  }
  const { files, turn } = choice;
  const minutes = Math.round(plannedSeconds(files) / 60);
  if (turn !== undefined)
    say(`turn ${turn.number} of ${TURNS} (${turn.reason}): about ${minutes} min of virtual machines`);
  if (!choice.isList) return await run(choice);
  for (const file of files) say(`${file.kind.padEnd(4)} ${String(file.budgetSeconds).padStart(4)} s  ${file.path}`);
  return 0;
}

for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.on(signal, () => {
    for (const pid of alive) killGroup(pid);
    process.exit(130);
  });
const status = await main(process.argv.slice(2));
await written;
process.exit(status);
