/** Test cases in which machines are skipped, replaced and removed. */
import { expect } from "bun:test";
import { formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import { expectNothingPending, expectOneCluster } from "../cluster-file/checks.ts";
import { FIREWALL, type LifeSite } from "./site.ts";

const OPENED_PORT = 8443;

const readRules = (site: LifeSite, name: string): Promise<string> => site.node(name).shell.must("nft list ruleset");

/** Expects that no machine of the file still has this address in its document, its firewall or k0s's settings. */
async function expectAddressForgotten(site: LifeSite, number: number): Promise<void> {
  for (const { name } of site.file.machines) {
    const texts = await site
      .node(name)
      .shell.must("cat /etc/corium/config.yaml /etc/k0s/k0s.yaml 2>&1; nft list ruleset");
    expect([name, texts.includes(formatTestNetworkIp(number))]).toEqual([name, false]);
  }
}

export async function expectSmallClusterForms(site: LifeSite): Promise<void> {
  site.file.machines = [
    { name: "c1", number: 11, role: "controller+worker" },
    { name: "w1", number: 21, role: "worker" },
    { name: "w2", number: 22, role: "worker" },
  ];
  await site.bootAndClaim(site.file.machines);
  expect(await site.apply()).toContain("all 3 machines are in service, healthy, and match the file");
}

export async function expectSkippedWorkerCatchesUp(site: LifeSite): Promise<void> {
  await site.node("w2").cut();
  const { blocks } = site.file;
  site.file.blocks = { ...blocks, all: { ...blocks.all, firewall: { ...FIREWALL, allow: [{ port: OPENED_PORT }] } } };
  expect(await site.apply("--skip", "w2")).toContain("skipped until a run without --skip: w2");
  expect(await readRules(site, "w1")).toContain(String(OPENED_PORT));
  await site.node("w2").start();
  expect(await site.apply()).toMatch(/w1: unchanged\n[^]*w2: configuration applied\n/);
  expect(await readRules(site, "w2")).toContain(String(OPENED_PORT));
}

export async function expectDeadFirstControllerReplaced(site: LifeSite): Promise<void> {
  await site.lab.destroy(site.node("c1"));
  site.edit("c1", { number: 16 });
  await site.bootAndClaim(site.file.machines.filter(({ name }) => name === "c1"));
  await site.followHint(await site.expectRefusal());
  await expectOneCluster(site, site.file.machines);
  await expectNothingPending(site, site.file.machines);
  await expectAddressForgotten(site, 11);
}

export async function expectRoleChanged(site: LifeSite): Promise<void> {
  site.edit("c2", { role: "worker" });
  await site.followHint(await site.expectRefusal());
  await expectOneCluster(site, site.file.machines);
  await expectNothingPending(site, site.file.machines);
}

export async function expectRunningAndDeadWorkerRemoved(site: LifeSite): Promise<void> {
  await site.node("c2").cut();
  site.file.machines = site.file.machines.filter(({ name }) => name !== "w2" && name !== "c2");
  const output = await site.apply("--remove", "w2", "--remove", "c2");
  expect(output).toContain("w2: drained; reset; removed from the cluster\n");
  expect(output).toContain("c2: removed from the cluster\n");
  await expectOneCluster(site, site.file.machines);
  await expectAddressForgotten(site, 12);
  await expectAddressForgotten(site, 22);
  expect(await site.apply("--remove", "w2", "--remove", "c2")).toContain("no change");
}
