/** Prepares the directories and variables that the test processes of one run get. */
import { accessSync, constants, mkdirSync, mkdtempSync, rmSync, statfsSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestFile } from "./files.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * The only programs in the fast tier's PATH, besides Bun. Debian has them once git and npm are installed. A test that
 * calls another program without declaring it therefore fails on its author's machine too.
 */
const BASE_PROGRAMS = `
  awk base64 basename bash cat chmod cksum cmp comm cp cut date dd diff dirname du echo env expr false find flock git grep
  gzip head id ln ls mkdir mkfifo mktemp mv od openssl printf readlink realpath rm rmdir script sed seq sh sha256sum sleep
  sort stat stty sync tail tar tee timeout touch tr true truncate uname uniq wc xargs yes`
  .trim()
  .split(/\s+/);

/**
 * Makes Bun's two optimizing compilers wait 15 times as long. By default they take a third of the CPU time of the
 * in-memory tests, mostly for code that is not hot enough to repay it.
 */
const JIT_SETTINGS: Environment = {
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeAfterLongWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeSoon: "15000",
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "960000",
};

const MEMORY_DIRECTORY = "/dev/shm";
const MIN_FREE_MEMORY_BYTES = 3 * 1024 ** 3;

/** In a container, /dev/shm is often too small or mounted with `noexec`. */
function isMemoryDirectoryUsable(): boolean {
  const probe = join(MEMORY_DIRECTORY, `corium-probe-${process.pid}`);
  try {
    writeFileSync(probe, "", { mode: 0o700, flag: "wx" });
    using _ = { [Symbol.dispose]: () => rmSync(probe) };
    accessSync(probe, constants.X_OK);
    const { bavail, bsize } = statfsSync(MEMORY_DIRECTORY);
    return bavail * bsize >= MIN_FREE_MEMORY_BYTES;
  } catch {
    return false;
  }
}

export interface TestEnvironment extends Disposable {
  readonly variablesFor: (file: TestFile) => Environment;
}

/**
 * Creates the run's temporary directory, in memory if possible: the tests of in-memory nodes keep real SQLite databases
 * there, and on a disk they spend up to half their time in fsync.
 */
export function createTestEnvironment(): TestEnvironment {
  const directory = mkdtempSync(join(isMemoryDirectoryUsable() ? MEMORY_DIRECTORY : tmpdir(), "corium-"));
  const bin = join(directory, "bin");
  mkdirSync(bin);
  symlinkSync(process.execPath, join(bin, "bun"));
  for (const name of BASE_PROGRAMS) {
    const program = Bun.which(name);
    if (program !== null) symlinkSync(program, join(bin, name));
  }
  return {
    variablesFor: ({ kind, path }) => ({
      DEV_TEST_FIXTURES: directory,
      // Color codes would hide the headings at which the output of a shared process is split.
      FORCE_COLOR: undefined,
      ...(kind === "fast" && { PATH: bin }),
      ...((kind === "fast" || path.startsWith("test/crash/")) && { TMPDIR: directory, ...JIT_SETTINGS }),
    }),
    [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }),
  };
}
