import { expect, test } from "bun:test";
import { NEW_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";

const CHART = {
  metadata: { name: "k0s-addon-chart-web" },
  spec: { releaseName: "web", namespace: "apps", version: "1.1.0" },
  status: { releaseName: "web", namespace: "apps", version: "1.0.0", revision: 1 },
};

test("waits for a running Helm add-on upgrade to finish before rebooting", async () => {
  const node = new TwoSlotMachine({ leastSleepMs: 10_000 });
  await node.stage(NEW_RELEASE);
  const k0s = node.host.programs.get("k0s");
  const records = ["apps web 2 2026-01-01T00:00:00Z\n", "apps web 2 2026-01-01T00:00:00Z\n", ""];
  node.host.programs.set("k0s", (request, fake) => {
    if (request.argv.includes("charts.helm.k0sproject.io")) return JSON.stringify({ items: [CHART] });
    if (request.argv.includes("secrets")) return records.shift() ?? "";
    return k0s?.(request, fake) ?? "";
  });
  await node.start("apply");
  expect([records, node.running]).toEqual([[], NEW_RELEASE]);
}, 120_000);
