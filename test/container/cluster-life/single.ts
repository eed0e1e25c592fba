/** Test cases in which a `single` node gets a worker, by the commands that cctl prints. */
import { expect } from "bun:test";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import { eventually } from "../harness/eventually.ts";
import type { LifeSite } from "./site.ts";

const OBJECT = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "before-restore", namespace: "default" } };

export async function expectSingleNodeForms(site: LifeSite): Promise<void> {
  site.file.machines = [{ name: "s1", number: 11, role: "single" }];
  await site.bootAndClaim(site.file.machines);
  await site.apply();
  await site.node("s1").kubectl(["apply", "-f", "-"], JSON.stringify(OBJECT));
}

export async function expectPrintedCommandsAddWorker(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  const worker = { name: "w1", number: 21, role: "worker" } as const;
  await site.bootAndClaim([worker]);
  site.file.machines = [...site.file.machines, worker];
  site.edit("s1", { role: "controller+worker" });
  expect(await site.expectRefusal()).toContain("add `storage: { type: sqlite }` to the block controllers");
  site.file.blocks = { ...site.file.blocks, controllers: { ha: undefined, storage: { type: "sqlite" } } };
  const commands = [...(await site.expectRefusal()).matchAll(/^ +cctl (.*)$/gm)].map(([, line = ""]) =>
    line.split(" "),
  );
  expect(commands.map(([word]) => word)).toEqual(["cluster", "backup", "reset", "restore", "cluster"]);
  for (const argv of commands) {
    const isReset = argv[0] === "reset";
    await runCctlOrThrow(operator, [...argv, ...(isReset ? ["--confirm", "s1"] : ["--yes"])]);
    if (isReset) await eventually("s1 to reboot", async () => (await operator.status("s1"))?.bootstrapped === false);
  }
  const s1 = site.node("s1");
  expect(await s1.kubectl(["get", "configmap", OBJECT.metadata.name, "-n", "default"])).toContain(OBJECT.metadata.name);
  expect(await s1.kubectl(["get", "nodes"])).toMatch(/^s1 +Ready[^]*^w1 +Ready/m);
  expect(await site.apply()).toContain("no change; both machines are in service, healthy, and match the file");
}
