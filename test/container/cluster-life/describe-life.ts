import { afterAll, beforeAll, describe } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../../sandbox/container/lab.ts";
import { isPrerequisiteMet, testNeeding } from "../../runner/needs.ts";
import { createTestSequence } from "../../support/sequence.ts";
import { createSite } from "../cluster-file/site.ts";
import { NEEDS_REAL_PODS } from "../harness/workload.ts";
import { type LifeSite, createLifeSite } from "./site.ts";

type DeclareStep = (name: string, run: (site: LifeSite) => Promise<void>) => void;

/** Declares a group of tests with machines of its own. A step that needs pods is skipped with the simulator. */
export function describeLife(
  title: string,
  declare: (step: DeclareStep, podStep: DeclareStep) => void,
  stepTimeoutMs = FIRST_BOOT_TIMEOUT_MS,
): void {
  describe(title, () => {
    let site: LifeSite;
    beforeAll(async () => {
      site = createLifeSite(createSite(await createContainerTestLab()));
    }, FIRST_BOOT_TIMEOUT_MS);
    afterAll(() => site.lab.close(), FIRST_BOOT_TIMEOUT_MS);
    const next = createTestSequence(stepTimeoutMs);
    const step: DeclareStep = (name, run) => next(name, () => run(site));
    const podStep: DeclareStep = (name, run) =>
      isPrerequisiteMet(NEEDS_REAL_PODS) ? step(name, run) : testNeeding([NEEDS_REAL_PODS], name, () => run(site));
    declare(step, podStep);
  });
}

/** Declares a group in which every step needs a real k0s. Such a step may restart each controller several times. */
export function describeRealLife(title: string, declare: (step: DeclareStep) => void): void {
  if (isPrerequisiteMet(NEEDS_REAL_PODS)) describeLife(title, declare, 3 * FIRST_BOOT_TIMEOUT_MS);
  else describe(title, () => declare((name) => testNeeding([NEEDS_REAL_PODS], name, () => undefined)));
}
