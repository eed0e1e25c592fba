/** The clusters that the outages are tried on, and the check with which every outage ends. */
import { expect } from "bun:test";
import { SITE_CONTROLLERS } from "../cluster-file/site.ts";
import { FIREWALL, type LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";

export const listControllers = ({ file }: LifeSite): readonly string[] =>
  file.machines.filter(({ role }) => role !== "worker").map(({ name }) => name);

async function expectClusterForms(site: LifeSite): Promise<void> {
  await site.bootAndClaim(site.file.machines);
  expect(await site.apply()).toContain("in service, healthy, and match");
}

export async function expectSingleNodeForms(site: LifeSite): Promise<void> {
  site.file.machines = [{ name: "s1", number: 11, role: "single" }];
  await expectClusterForms(site);
}

export async function expectSingleEtcdNodeForms(site: LifeSite): Promise<void> {
  site.file.blocks = { ...site.file.blocks, controllers: { ha: undefined, storage: { type: "etcd" } } };
  await expectSingleNodeForms(site);
}

export async function expectThreeControllersForm(site: LifeSite): Promise<void> {
  site.file.machines = [...SITE_CONTROLLERS, { name: "w1", number: 21, role: "worker" }];
  site.file.blocks = { all: { firewall: FIREWALL } };
  await expectClusterForms(site);
}

export async function expectControllerAndWorkerForm(site: LifeSite): Promise<void> {
  site.file.machines = [
    { name: "c1", number: 11, role: "controller" },
    { name: "w1", number: 21, role: "worker" },
  ];
  await expectClusterForms(site);
}

export async function expectTwoControllersForm(site: LifeSite): Promise<void> {
  site.file.machines = SITE_CONTROLLERS.slice(0, 2);
  site.file.blocks = { all: { firewall: FIREWALL } };
  await expectClusterForms(site);
}

/** Expects that the cluster stores a new object, and that every machine of the file reports healthy. */
export async function expectWritableAndHealthy(site: LifeSite): Promise<void> {
  const { machines } = site.file;
  const controller = site.node(listControllers(site)[0] ?? "");
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: crypto.randomUUID(), namespace: "default" } };
  await eventually("a write to succeed", () => controller.kubectl(["apply", "-f", "-"], JSON.stringify(object)));
  for (const { name } of machines) {
    await eventually(`${name} to be healthy`, () => site.lab.operator.must(["status", name, "--check"]));
  }
}
