/** The test case in which labels and taints change. test/container/labels.container.test.ts covers the rest. */
import { expect } from "bun:test";
import type { LifeSite } from "./site.ts";

const TAINT = { key: "dedicated", value: "shop", effect: "PreferNoSchedule" };

export async function expectLabelsAndTaintsChanged(site: LifeSite): Promise<void> {
  const names = ["c1", "w1"];
  for (const name of names) site.edit(name, { document: { node: { labels: { pool: "shop" }, taints: [TAINT] } } });
  expect(await site.apply()).toContain("w1: configuration applied; taints updated\n");
  for (const name of names) {
    expect(JSON.parse(await site.node("c1").kubectl(["get", "node", name, "-o", "json"]))).toMatchObject({
      metadata: { labels: { pool: "shop" } },
      spec: { taints: expect.arrayContaining([TAINT]) },
    });
  }
}
