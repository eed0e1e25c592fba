/** Test cases in which a cluster with one controller gets a virtual IP and two more controllers. */
import { expect } from "bun:test";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import {
  expectApplyChangesNothing,
  expectNothingPending,
  expectOneCluster,
  openKubeconfig,
} from "../cluster-file/checks.ts";
import { SITE_CONTROLLERS } from "../cluster-file/site.ts";
import { eventually } from "../harness/eventually.ts";
import type { LifeSite } from "./site.ts";

const OBJECT_PATH = "/api/v1/namespaces/default/configmaps/before-growth";
const OBJECT = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "before-growth", namespace: "default" } };

const listWorkers = ({ file }: LifeSite): readonly string[] =>
  file.machines.flatMap(({ name, role }) => (role === "worker" ? name : []));

export async function expectClusterGrows(site: LifeSite): Promise<void> {
  await site.node("c1").kubectl(["apply", "-f", "-"], JSON.stringify(OBJECT));
  const added = SITE_CONTROLLERS.slice(1).map((machine) => ({ ...machine, role: "controller" as const }));
  await site.bootAndClaim(added);
  const { blocks, machines } = site.file;
  site.file.machines = [...machines, ...added];
  site.file.blocks = {
    ...blocks,
    all: { ...blocks.all, cluster: { name: "demo", endpoint: TEST_CLUSTER_VIP } },
    controllers: {
      ...blocks.controllers,
      ha: { enabled: true, virtualIP: `${TEST_CLUSTER_VIP}/24`, unicastPeers: "auto" },
    },
  };
  const output = await site.followHint(await site.expectRefusal());
  const backup = /c1: backup saved as ([^;\s]+)/.exec(output)?.[1] ?? "";
  expect(await site.lab.operator.must(["backup", "check", backup])).toContain("is a valid backup");
  await expectOneCluster(site, site.file.machines);
  await expectNothingPending(site, site.file.machines);
  expect((await openKubeconfig(site)(OBJECT_PATH)).status).toBe(200);
  await expectApplyChangesNothing(site, ["--grow"]);
}

export async function expectWorkersSurviveFirstController(site: LifeSite): Promise<void> {
  await site.node("c1").cut();
  const get = await openKubeconfig(site);
  await eventually("the kubeconfig to work without c1", async () => (await get(OBJECT_PATH)).status === 200);
  // A worker that starts now can find the cluster only without the address that it joined with.
  const [restarted = ""] = listWorkers(site);
  await site.node(restarted).reboot();
  for (const name of listWorkers(site)) {
    await eventually(`${name} to see itself Ready`, async () => {
      return (await site.lab.operator.status(name))?.kubernetes?.nodeReady === true;
    });
  }
  await site.node("c1").start();
  await expectOneCluster(site, site.file.machines);
}
