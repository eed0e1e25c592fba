/** Divides the tests into tiers by what they need, and into shards. Every case belongs to exactly one tier. */
import { MAIN_JOB_TEST_PATH, TEST_CLASSES, type TestFile } from "./files.ts";

export const TEST_TIERS = ["fast", "system", "release", "extended"] as const;
export type TestTier = (typeof TEST_TIERS)[number];

const TIER_COMMANDS: Readonly<Record<TestTier, string>> = {
  fast: "./dev test",
  system: "sudo ./dev test --system",
  release: "sudo ./dev test --release",
  extended: "sudo ./dev test --all",
};

const RELEASE_VM_TESTS = [
  "array-cuts",
  "backup",
  "boot",
  "console",
  "encrypted-system",
  "mirror",
  "netboot-cluster",
  "upgrade",
  "upgrade-to-release",
  "ups",
  "verified-boot",
  "write-logs",
];

/** These files must pass before a release. docs/development/testing.md says which feature each one covers. */
export const RELEASE_TEST_PATHS: readonly string[] = [
  ...RELEASE_VM_TESTS.map((name) => `test/qemu/${name}.vm.test.ts`),
  // These files first build other releases, which takes too long for the system tier.
  "test/container/released.container.test.ts",
  "test/container/released-upgrade.container.test.ts",
  "test/container/rolling-upgrade.container.test.ts",
];

/** Returns the tiers of the cases that run for this file. */
function listTiers({ path, kind, isMixed, part }: TestFile): readonly TestTier[] {
  if (isMixed) return part === undefined ? ["fast", "system"] : [part];
  if (kind === "fast") return ["fast"];
  if (RELEASE_TEST_PATHS.includes(path)) return ["release"];
  return [kind !== "vm" || path === MAIN_JOB_TEST_PATH ? "system" : "extended"];
}

/** Selects the files of these tiers. A mixed file is narrowed to one tier's cases unless both tiers are wanted. */
export const selectTiers = (files: readonly TestFile[], tiers: readonly TestTier[]): readonly TestFile[] =>
  files.flatMap((file): readonly TestFile[] => {
    const wanted = listTiers(file).filter((tier) => tiers.includes(tier));
    if (wanted.length === 0) return [];
    if (!file.isMixed || wanted.length === 2) return [file];
    return [wanted[0] === "fast" ? { ...file, kind: "fast", needs: [], part: "fast" } : { ...file, part: "system" }];
  });

export interface TestShard {
  /** Counts from 1. */
  readonly number: number;
  readonly count: number;
}

/** Deals out the files by class and budget, so that each shard gets a similar amount of work on every machine. */
export function selectShard(files: readonly TestFile[], { number, count }: TestShard): readonly TestFile[] {
  const dealt = files.toSorted(
    (a, b) => TEST_CLASSES.indexOf(b.kind) - TEST_CLASSES.indexOf(a.kind) || b.budgetSeconds - a.budgetSeconds,
  );
  const own = new Set(dealt.filter((_, index) => index % count === number - 1));
  return files.filter((file) => own.has(file));
}

/** Returns a line for each tier that `finished` does not cover completely, with the command that runs the tier. */
export const describeTiersNotRun = (all: readonly TestFile[], finished: readonly TestFile[]): readonly string[] =>
  TEST_TIERS.flatMap((tier) => {
    const countIn = (files: readonly TestFile[]): number =>
      files.filter((file) => listTiers(file).includes(tier)).length;
    const total = countIn(all);
    const missing = total - countIn(finished);
    if (missing === 0) return [];
    const share = missing === total ? "" : `${missing} of the ${total} files of `;
    return [`not run: ${share}the ${tier} tier (${TIER_COMMANDS[tier]})`];
  });
