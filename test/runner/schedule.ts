/** Decides which test files run side by side, and builds each image just before its first use. */
import { MAIN_JOB_TEST_PATH, type TestFile } from "./files.ts";

/** Each of these machines has one CPU. */
const VMS_AT_ONCE = 2;

export interface TestScheduleOptions {
  readonly jobs: number;
  /** A real cluster uses every CPU, so its tests get the host to themselves. */
  readonly isK0sReal: boolean;
  readonly run: (file: TestFile) => Promise<void>;
  /** The builds return false when they failed; the files that need the image then do not run. */
  readonly buildContainerNodeRootfs: () => Promise<boolean>;
  readonly buildVmImage: () => Promise<boolean>;
}

/**
 * Runs the test files in parallel where that is safe. Two image builds never run at once, because they would write the
 * same cache stages.
 */
export async function runTestSchedule(files: readonly TestFile[], options: TestScheduleOptions): Promise<void> {
  // Long files go first, so that none is left running alone at the end.
  const sorted = files.toSorted((a, b) => b.budgetSeconds - a.budgetSeconds);
  const queueOf = (isWanted: (file: TestFile) => boolean): TestFile[] => sorted.filter(isWanted);
  const drain = async (queue: TestFile[], workers = 1): Promise<void> => {
    const worker = async (): Promise<void> => {
      for (let file = queue.shift(); file !== undefined; file = queue.shift()) await options.run(file);
    };
    await Promise.all(Array.from({ length: workers }, worker));
  };
  const runContainers = async (): Promise<void> => {
    const queue = queueOf(({ kind }) => kind === "container");
    if (queue.length > 0 && (await options.buildContainerNodeRootfs())) await drain(queue);
  };

  // One worker takes the files that must run one after another, and then helps the others with the fast files.
  const fast = queueOf(({ kind }) => kind === "fast");
  const firstWorker = async (): Promise<void> => {
    await drain(queueOf(({ path }) => path === MAIN_JOB_TEST_PATH));
    if (!options.isK0sReal) await runContainers();
    await drain(fast);
  };
  await Promise.all([firstWorker(), drain(fast, options.jobs - 1)]);
  await drain(queueOf(({ kind }) => kind === "loop"));
  if (options.isK0sReal) await runContainers();

  const others = queueOf(({ kind, path }) => kind === "vm" && path !== MAIN_JOB_TEST_PATH);
  const hasImage = others.some(({ needsImage }) => needsImage) && (await options.buildVmImage());
  const runnable = others.filter(({ needsImage }) => hasImage || !needsImage);
  const { together = [], alone = [] } = Object.groupBy(runnable, (file) => (file.isVmCluster ? "alone" : "together"));
  await drain(together, Math.min(options.jobs, VMS_AT_ONCE));
  await drain(alone);
}
