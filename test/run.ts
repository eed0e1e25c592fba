/** The test runner behind `./dev test`; docs/development/testing.md describes it. */
import { dirname, join } from "node:path";
import { buildContainerNodeRootfs } from "../sandbox/container/image.ts";
import { k0sChoiceToEnvironment, type TestK0sChoice } from "../sandbox/container/k0s.ts";
import { chooseQemuAccelerator, formatAcceleratorChoice } from "../sandbox/qemu/accel.ts";
import { buildTestImage } from "./qemu/harness/image.ts";
import { getInstalledBaseDisk } from "./qemu/harness/installed.ts";
import { type TestSelection, parseTestSelection, TEST_RUNNER_USAGE } from "./runner/choose.ts";
import { chooseK0sForRun } from "./runner/k0s.ts";
import { runTests } from "./runner/run-tests.ts";

const repository = join(import.meta.dir, "..");

/** Settles when the last line is written. Exiting earlier would cut off what a pipe has not taken yet. */
let written: Promise<unknown> = Promise.resolve();

function print(text: string): void {
  written = new Promise((resolve) => {
    process.stdout.write(`${text}\n`, resolve);
  });
}

async function buildVmImage(): Promise<Record<string, string>> {
  const image = await buildTestImage();
  const choice = await chooseQemuAccelerator(join(image.pxe, "vmlinuz"));
  print(`        ${formatAcceleratorChoice(choice)}`);
  await getInstalledBaseDisk(image);
  // Passing the choice on saves each test file a probe that is known to fail.
  return { CORIUM_VM_IMAGE: dirname(image.iso), CORIUM_ACCEL: choice.accel };
}

async function main(argv: readonly string[]): Promise<number> {
  if (argv.includes("--help") || argv.includes("-h")) {
    print(TEST_RUNNER_USAGE);
    return 0;
  }
  let choice: TestSelection;
  let k0s: TestK0sChoice | undefined;
  try {
    choice = parseTestSelection(repository, argv);
    k0s = chooseK0sForRun(repository, choice);
  } catch (error) {
    const message = (error as Error).message.replace(/\. To specify a positional.*/, "");
    process.stderr.write(`dev test: ${message}\n\n${TEST_RUNNER_USAGE}\n`);
    return 2;
  }
  if (choice.listing === "needs") {
    for (const need of choice.needs) print(need);
    return 0;
  }
  if (choice.listing === "files") {
    for (const { kind, budgetSeconds, path } of choice.files)
      print(`${kind.padEnd(9)} ${String(budgetSeconds).padStart(5)} s  ${path}`);
    return 0;
  }
  // The runner's own check of skipped cases reads these variables too.
  if (k0s !== undefined) Object.assign(process.env, k0sChoiceToEnvironment(k0s));
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => stop.abort());
  return runTests(choice, {
    repository,
    env: { ...process.env },
    print,
    signal: stop.signal,
    k0s,
    buildContainerNodeRootfs: async () =>
      k0s === undefined ? {} : { CORIUM_CONTAINER_ROOT: await buildContainerNodeRootfs(k0s) },
    buildVmImage,
  });
}

const status = await main(process.argv.slice(2));
await written;
process.exit(status);
