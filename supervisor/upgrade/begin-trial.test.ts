import { expect, test } from "bun:test";
import { NEW_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { k0sOf } from "../../test/support/fake-k0s.ts";

const CHART = {
  metadata: { name: "k0s-addon-chart-web" },
  spec: { releaseName: "web", namespace: "apps", version: "1.1.0" },
  status: { releaseName: "web", namespace: "apps", version: "1.0.0", revision: 1 },
};

test("waits for a running Helm add-on upgrade to finish before rebooting", async () => {
  const node = new TwoSlotMachine({ leastSleepMs: 10_000 });
  await node.stage(NEW_RELEASE);
  const k0s = k0sOf(node.host);
  const records = ["apps web 2 2026-01-01T00:00:00Z\n", "apps web 2 2026-01-01T00:00:00Z\n", ""];
  k0s.on("kubectl get charts.helm.k0sproject.io", JSON.stringify({ items: [CHART] }));
  k0s.on("kubectl get secrets", () => records.shift() ?? "");
  await node.start("apply");
  expect([records, node.running]).toEqual([[], NEW_RELEASE]);
}, 120_000);
