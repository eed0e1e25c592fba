import { expect, test } from "bun:test";
import { APPLY_COMMAND } from "./cluster-file.ts";
import { createSite, enrollMachines, runProcess } from "./process.ts";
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

const MISSING_BACKUP = /the volumes of (.*) would have no backup/g;
const VOLUME_BACKUP = { volumes: { path: "/srv/copies" } };

/** Returns a function that applies a file with these blocks, and lists for whose volumes it is refused. */
async function prepareNewCluster(controllerRole = "controller+worker") {
  const site = await createSite();
  const machines = (await enrollMachines(site, ["m1", "m2"])).map(({ name, host }, at) => ({
    name,
    role: at === 0 ? controllerRole : "worker",
    address: host,
  }));
  return async (flag: string, all: object, controllers: object = {}): Promise<readonly string[]> => {
    const cluster = { name: "shop", endpoint: machines[0]?.address };
    site.operator.put("cluster.yaml", JSON.stringify({ all: { cluster, ...all }, controllers, machines }));
    const { status, output } = await runProcess(site, `${APPLY_COMMAND} ${flag}`);
    const owners = [...new Set([...output.matchAll(MISSING_BACKUP)].map(([, owner = ""]) => owner))];
    expect(status, output).toBe(owners.length === 0 ? 0 : 1);
    return owners;
  };
}

test("only the run that creates a cluster is refused for volumes without a destination", async () => {
  const apply = await prepareNewCluster();
  expect(await apply("--yes", { volumes: {} })).toEqual(["this cluster"]);
  expect(await apply("--yes", { volumes: {}, backup: { enabled: false } })).toEqual([]);
  expect(await apply("--yes", { volumes: {}, time: { servers: ["ntp.example.net"] } })).toEqual([]);
}, 120_000);

test("the refusal names only machines that hold volumes, do not copy them and do not say so", async () => {
  const apply = await prepareNewCluster();
  const plan = (all: object, controllers?: object) => apply("--dry-run", all, controllers);
  expect(await plan({})).toEqual([]);
  expect(await plan({ volumes: {}, backup: VOLUME_BACKUP })).toEqual([]);
  expect(await plan({ volumes: {}, backup: {} })).toEqual(["this cluster"]);
  expect(await plan({ volumes: {}, backup: { volumes: { enabled: false } } })).toEqual([]);
  expect(await plan({ volumes: {} }, { backup: VOLUME_BACKUP })).toEqual(["m2"]);
  const applyWithoutPods = await prepareNewCluster("controller");
  expect(await applyWithoutPods("--dry-run", { volumes: {} }, { backup: VOLUME_BACKUP })).toEqual(["this cluster"]);
}, 120_000);
