/** Tests that build on each other, as the steps of one job on one machine do. */
import { test } from "bun:test";

/**
 * Returns a function that declares the next step as a test. A step that is selected by name first runs the steps before
 * it. After a failure the later steps fail at once, instead of waiting for a machine that is in an unknown state.
 */
export function createTestSequence(timeoutPerStepMs: number): (name: string, run: () => Promise<void>) => void {
  let runEarlier = (): Promise<void> => Promise.resolve();
  let count = 0;
  return (name, run) => {
    const earlier = runEarlier;
    let outcome: Promise<void> | undefined;
    const runOnce = (): Promise<void> => (outcome ??= earlier().then(run));
    runEarlier = runOnce;
    count += 1;
    test(name, runOnce, count * timeoutPerStepMs);
  };
}
