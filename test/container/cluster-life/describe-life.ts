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
type DeclareSideStep = (name: string, run: (site: LifeSite) => Promise<void>) => void;

/**
 * Declares a group of tests with machines of its own. A step that needs pods is skipped with the simulator. The later
 * steps still run if a side step fails.
 */
export function describeLife(
  title: string,
  declare: (step: DeclareStep, podStep: DeclareStep, sideStep: DeclareSideStep) => void,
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
    declare(step, podStep, (name, run) => next(name, () => run(site), { isSideStep: true }));
  });
}

/** Returns a `describeRealLife` whose groups also have these needs. */
export const describeRealLifeNeeding =
  (moreNeeds: readonly string[]) =>
  (title: string, declare: (step: DeclareStep, sideStep: DeclareSideStep) => void): void => {
    const needs = [NEEDS_REAL_PODS, ...moreNeeds];
    const skip = (name: string): void => testNeeding(needs, name, () => undefined);
    if (needs.every(isPrerequisiteMet))
      describeLife(title, (step, _, sideStep) => declare(step, sideStep), 3 * FIRST_BOOT_TIMEOUT_MS);
    else describe(title, () => declare(skip, skip));
  };

/** Declares a group in which every step needs a real k0s. Such a step may restart each controller several times. */
export const describeRealLife = describeRealLifeNeeding([]);
