import { afterAll, beforeAll, describe } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../../sandbox/container/lab.ts";
import { isPrerequisiteMet, testNeeding } from "../../runner/needs.ts";
import { createTestSequence } from "../../support/sequence.ts";
import { createSite } from "../cluster-file/site.ts";
import { NEEDS_REAL_PODS } from "../harness/workload.ts";
import { type LifeSite, createLifeSite } from "./site.ts";

/** A step whose needs are not met is skipped, so no later step may depend on it. */
type DeclareStep = (name: string, run: (site: LifeSite) => Promise<void>, needs?: readonly string[]) => void;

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
    const step: DeclareStep = (name, run, needs = []) =>
      needs.every(isPrerequisiteMet) ? next(name, () => run(site)) : testNeeding(needs, name, () => undefined);
    const podStep: DeclareStep = (name, run, needs = []) => step(name, run, [NEEDS_REAL_PODS, ...needs]);
    declare(step, podStep);
  });
}

/** Returns a `describeRealLife` whose groups also have these needs. */
export const describeRealLifeNeeding =
  (moreNeeds: readonly string[]) =>
  (title: string, declare: (step: DeclareStep) => void): void => {
    const needs = [NEEDS_REAL_PODS, ...moreNeeds];
    if (needs.every(isPrerequisiteMet)) describeLife(title, declare, 3 * FIRST_BOOT_TIMEOUT_MS);
    else describe(title, () => declare((name) => testNeeding(needs, name, () => undefined)));
  };

/** Declares a group in which every step needs a real k0s. Such a step may restart each controller several times. */
export const describeRealLife = describeRealLifeNeeding([]);
