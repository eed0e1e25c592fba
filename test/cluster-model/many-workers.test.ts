/** Tests in simulated time that a change to many workers takes as long as its batches. */
import { expect, test } from "bun:test";
import { DURATIONS_MS } from "./cluster.ts";
import { createRunningCluster } from "./running-cluster.ts";

const BATCH_MS = DURATIONS_MS.write + DURATIONS_MS.workerRestart;

/** Makes a change that restarts every worker. */
async function measureChange(workers: number, flags: string): Promise<{ batches: number; requestsEach: number }> {
  const { file, apply } = await createRunningCluster({ workers });
  file.revisions.kubelet += 1;
  const { status, output, elapsedMs, requests } = await apply(flags);
  if (status !== 0) throw new Error(output);
  const toController = requests.filter(({ machine }) => machine.name === "m1").length;
  return {
    batches: Math.round(elapsedMs / BATCH_MS),
    requestsEach: (requests.length - toController) / workers,
  };
}

test("200 workers change in 20 batches, with as many requests each as a few workers", async () => {
  const few = await measureChange(6, "--parallel 2");
  expect(few.batches).toBe(3);
  expect(await measureChange(200, "")).toEqual({ batches: 20, requestsEach: few.requestsEach });
}, 600_000);
