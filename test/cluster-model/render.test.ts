import { expect, test } from "bun:test";
import { enrollMachines, runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

test("cluster render lets the founder's replacement join instead of creating a second cluster", async () => {
  const site = await createRunningCluster({ controllers: 2 });
  const render = async () => (await runProcess(site, "cluster render -f cluster.yaml --out /out")).output;
  expect(await render()).toContain("wrote /out/m1.yaml (creates the cluster)\nwrote /out/m2.yaml\n");
  site.deleteFromFile("m1");
  for (const machine of await enrollMachines(site, ["m1"])) site.file.entries.unshift({ machine, role: "controller" });
  expect((await site.apply("--replace m1")).status).toBe(0);
  expect(await render()).toContain("wrote /out/m1.yaml\nwrote /out/m2.yaml\n");
}, 120_000);
