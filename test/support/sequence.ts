/** Tests that build on each other, as the steps of one job on one machine do. */
import { test } from "bun:test";

/**
 * Returns a function that declares the next step as a test. A step that is selected by name first runs the steps before
 * it. After a failure the later steps fail at once, instead of waiting for a machine that is in an unknown state.
 * No later step depends on a side step, so they neither run it first nor fail with it.
 */
export function createTestSequence(
  timeoutPerStepMs: number,
): (name: string, run: () => Promise<void>, options?: { readonly isSideStep: boolean }) => void {
  let runEarlier = (): Promise<void> => Promise.resolve();
  let count = 0;
  return (name, run, options) => {
    const earlier = runEarlier;
    let outcome: Promise<void> | undefined;
    const runOnce = (): Promise<void> => (outcome ??= earlier().then(run));
    if (options?.isSideStep !== true) runEarlier = runOnce;
    count += 1;
    test(name, runOnce, count * timeoutPerStepMs);
  };
}
