/** Outages in which `c2`, which did not create the cluster, is the only controller left. */
import { expect } from "bun:test";
import { BRIDGE_NAME } from "../../../sandbox/container/network.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { expectOneCluster } from "../cluster-file/checks.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { CLUSTER_APPLY, type SiteMachine } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { expectWritableAndHealthy } from "./clusters.ts";

const SURVIVOR = "c2";
const RECOVER = ["cluster", "recover", SURVIVOR];
const RECOVER_CONFIRMED = [...RECOVER, "--powered-off", "c1,c3"];
const ISLAND_BRIDGE = "island";

const listLost = ({ file }: LifeSite): readonly SiteMachine[] =>
  file.machines.filter(({ name, role }) => role !== "worker" && name !== SURVIVOR);

function writeMarker(site: LifeSite, controller: string, name: string): Promise<string> {
  const object = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace: "default" } });
  return eventually(`${controller} to store ${name}`, () =>
    site.node(controller).kubectl(["apply", "-f", "-"], object),
  );
}

const listMarkers = (site: LifeSite, controller: string): Promise<string> =>
  eventually("the ConfigMaps", () =>
    site.node(controller).kubectl(["get", "configmaps", "-n", "default", "-o", "json"]),
  );

const waitForStatus = ({ lab }: LifeSite, name: string, text: string): Promise<unknown> =>
  eventually(`the status of ${name} to say "${text}"`, async () => {
    const status = await lab.operator.must(["status", name]);
    if (!status.replaceAll(/\s+/g, " ").includes(text)) throw new Error(status);
    process.stdout.write(status);
    return true;
  });

async function expectRefusal({ lab }: LifeSite, argv: readonly string[], text: string): Promise<void> {
  const finished = await startCctl(lab.operator, [...argv, "--yes"]).finished;
  expect(finished).toEqual({ exitCode: 1, output: expect.stringContaining(text) });
}

async function recover({ lab }: LifeSite): Promise<void> {
  const output = await runCctlOrThrow(lab.operator, [...RECOVER_CONFIRMED, "--yes"]);
  expect(output).toContain("`cctl cluster apply -f FILE --replace c1,c3`");
  const copy = /saved a copy of the old data as (\S+)/.exec(output)?.[1] ?? "";
  expect(await lab.operator.must(["backup", "check", copy])).toContain("the last writes may be missing");
  expect(await lab.operator.must(["events", SURVIVOR])).not.toContain("failed to raise");
}

/** Follows the hint with which a recovery ends. */
export async function expectThreeControllersAgain(site: LifeSite): Promise<void> {
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--replace", "c1,c3", "--yes"]);
  await expectOneCluster(site, site.file.machines);
  await expectWritableAndHealthy(site);
}

/** Leaves one controller and two blank machines, so `expectThreeControllersAgain` must follow. */
export async function expectDestroyedControllersRecovered(site: LifeSite): Promise<void> {
  await writeMarker(site, SURVIVOR, "before-the-loss");
  // The simulator's followers copy a write only after it has been acknowledged.
  await eventually("the survivor to have the write", () =>
    site.node(SURVIVOR).shell.must("grep -rl before-the-loss /var/lib/k0s/etcd/member/snap"),
  );
  await Promise.all(listLost(site).map(({ name }) => site.lab.destroy(site.node(name))));
  await Promise.all([
    waitForStatus(site, SURVIVOR, `cctl ${RECOVER.join(" ")}`),
    expectRefusal(site, RECOVER, `cctl ${RECOVER_CONFIRMED.join(" ")}`),
  ]);
  // The simulator's database file is not complete without its write-ahead log, so it cannot be copied as etcd's can.
  if (site.lab.k0s.isReal) {
    await site.node(SURVIVOR).cut();
    await site.node(SURVIVOR).start();
    await waitForStatus(site, SURVIVOR, `cctl ${RECOVER.join(" ")}`);
  }
  await recover(site);
  expect(await listMarkers(site, SURVIVOR)).toContain("before-the-loss");
  await writeMarker(site, SURVIVOR, "after-the-loss");
  await site.bootAndClaim(listLost(site));
}

/** Leaves one controller and two fenced ones, so `expectThreeControllersAgain` must follow. */
export async function expectHealedPartitionFenced(site: LifeSite): Promise<void> {
  const ipLink = (...args: readonly string[]) => runProgramOrThrow([...site.lab.network.enter, "ip", "link", ...args]);
  const plugLostInto = (bridge: string) =>
    Promise.all(listLost(site).map(({ number }) => ipLink("set", `vb-node${number}`, "master", bridge)));
  const { shell } = site.node(SURVIVOR);
  const addresses = listLost(site).map(({ name }) => site.node(name).address);

  // At first the operator still reaches both sides.
  await shell.must(`nft 'add table ip partition
add chain ip partition input { type filter hook input priority -10; }
add rule ip partition input ip saddr { ${addresses.join(", ")} } drop'`);
  await writeMarker(site, "c1", "only-on-the-majority");
  await expectRefusal(site, RECOVER_CONFIRMED, "has quorum: the cluster works");

  await ipLink("add", ISLAND_BRIDGE, "up", "type", "bridge");
  await plugLostInto(ISLAND_BRIDGE);
  await shell.must("nft delete table ip partition");
  await recover(site);
  await writeMarker(site, SURVIVOR, "only-on-the-survivor");
  await writeMarker(site, "c1", "still-on-the-majority");

  await plugLostInto(BRIDGE_NAME);
  await ipLink("delete", ISLAND_BRIDGE);
  for (const { name } of listLost(site)) {
    await waitForStatus(site, name, "this controller is fenced");
    await eventually(`k0s to stop on ${name}`, async () =>
      /^(?:inactive|failed)/.test((await site.node(name).shell.run("systemctl is-active k0scontroller")).stdout),
    );
  }
  const markers = await listMarkers(site, SURVIVOR);
  expect([markers.includes("only-on-the-survivor"), markers.includes("on-the-majority")]).toEqual([true, false]);
}

/** Follows the manual failover of a site with two machines, in which the failed machine comes back. */
export async function expectFailoverAndReturn(site: LifeSite): Promise<void> {
  await writeMarker(site, SURVIVOR, "before-the-failure");
  await site.node("c1").cut();
  await waitForStatus(site, SURVIVOR, `cctl ${RECOVER.join(" ")}`);
  await runCctlOrThrow(site.lab.operator, [...RECOVER, "--powered-off", "c1", "--yes"]);
  await site.node("c1").start();
  await waitForStatus(site, "c1", "this controller is fenced");
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--replace", "c1", "--yes"]);
  await expectOneCluster(site, site.file.machines);
  await expectWritableAndHealthy(site);
  expect(await listMarkers(site, "c1")).toContain("before-the-failure");
}
