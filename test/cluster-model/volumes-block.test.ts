import { expect, test } from "bun:test";
import { APPLY_COMMAND } from "./cluster-file.ts";
import { runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

test("one run turns volumes on or off on all controllers and workers", async () => {
  const site = await createRunningCluster({ controllers: 3, workers: 1 });
  const read = await site.operator.files.readText("cluster.yaml");
  const file = JSON.parse(read.ok ? read.value : "") as { readonly all: object };
  for (const volumes of [{ path: "/srv/volumes" }, undefined]) {
    site.operator.put("cluster.yaml", JSON.stringify({ ...file, all: { ...file.all, volumes } }));
    expect(await runProcess(site, `${APPLY_COMMAND} --yes`)).toMatchObject({ status: 0 });
    for (const { stored } of site.cluster.machines) expect(stored?.document.volumes).toEqual(volumes);
  }
}, 120_000);
