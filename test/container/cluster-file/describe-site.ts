import { afterAll, beforeAll, describe } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../../sandbox/container/lab.ts";
import { createTestSequence } from "../../support/sequence.ts";
import { createSite, type Site } from "./site.ts";

/** Declares a group of tests with machines of its own. Each test continues from the previous one. */
export function describeSite(title: string, steps: Readonly<Record<string, (site: Site) => Promise<void>>>): void {
  describe(title, () => {
    let site: Site;
    beforeAll(async () => {
      site = createSite(await createContainerTestLab());
    }, FIRST_BOOT_TIMEOUT_MS);
    afterAll(() => site.lab.close(), FIRST_BOOT_TIMEOUT_MS);
    const next = createTestSequence(FIRST_BOOT_TIMEOUT_MS);
    for (const [name, run] of Object.entries(steps)) next(name, () => run(site));
  });
}
