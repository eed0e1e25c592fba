/** Test cases: an add-on and the CNI handover reach all controllers or none, and persist whichever controller leads. */
import { expect } from "bun:test";
import { CNI_HANDED_OVER_DIRECTORY, renderHelloAddonYaml, CNI_STACK_DIRECTORY } from "../../qemu/harness/documents.ts";
import { eventually } from "../harness/eventually.ts";
import { installFakeArgoCd, readCniObject, setArgoApplicationState, takeOverCniObject } from "../harness/gitops.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import {
  FLEET_CONTROLLERS,
  type HaFleet,
  type FleetNodeName,
  waitForFleetStatus,
  waitForKubernetesApi,
  waitForLeader,
} from "./fleet.ts";

/** A new leader applies its manifests and add-ons within this time. */
const RECONCILE_MS = 5000;

function applyAddon(fleet: HaFleet, names: readonly FleetNodeName[]) {
  const file = fleet.writeFile("site.yaml", `${fleet.documentOf("n11")}${renderHelloAddonYaml(fleet.chartsUrl)}`);
  return fleet.cctl("apply", ...names, "--file", file, "--yes");
}

const readChartUid = (controller: ContainerNode): Promise<string> =>
  eventually("the add-on's Chart", async () => {
    const argv = ["get", "charts", "-n", "kube-system", "-o", "jsonpath={.items[*].metadata.uid}"];
    return (await controller.kubectl(argv)).trim() || undefined;
  });

export async function expectPartialApplyRefused(fleet: HaFleet): Promise<void> {
  const hashConfigs = (): Promise<readonly string[]> =>
    Promise.all(
      FLEET_CONTROLLERS.map((name) =>
        fleet.node(name).shell.must("sha256sum /etc/k0s/k0s.yaml /etc/corium/config.yaml"),
      ),
    );
  const expectRefusal = async (names: readonly FleetNodeName[], exitCode: number, message: string): Promise<void> => {
    expect(await applyAddon(fleet, names)).toMatchObject({ exitCode, stderr: expect.stringContaining(message) });
  };
  const before = await hashConfigs();
  await expectRefusal(["n11"], 1, "cctl apply N1 N2 N3 --file FILE");
  await expectRefusal(["n11", "n12"], 1, "all controllers of the cluster must be listed, but n13 is missing");
  await fleet.node("n13").shell.must("systemctl stop corium-apid");
  await expectRefusal(FLEET_CONTROLLERS, 3, "nothing was changed on any node");
  await fleet.node("n13").shell.must("systemctl start corium-apid");
  await waitForFleetStatus(fleet, "n13");
  expect(await hashConfigs()).toEqual(before);
}

export async function expectAddonApplied(fleet: HaFleet): Promise<void> {
  const leader = await waitForLeader(fleet);
  expect(await applyAddon(fleet, FLEET_CONTROLLERS)).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining(`${leader} (leader)\n`),
  });
  const statuses = await Promise.all(FLEET_CONTROLLERS.map((name) => waitForFleetStatus(fleet, name)));
  const digests = new Set(statuses.map(({ config }) => config.clusterDigest));
  expect([...digests]).toEqual([expect.stringMatching(/^[\da-f]{64}$/)]);
  await readChartUid(fleet.node("n11"));
  expect((await applyAddon(fleet, FLEET_CONTROLLERS)).stdout).toContain("unchanged, nothing to do");
}

export async function expectHandoverWaitsForCommand(fleet: HaFleet): Promise<void> {
  await installFakeArgoCd(fleet.node("n11"));
  await setArgoApplicationState(fleet.node("n11"), { sync: "Synced", health: "Healthy" });
  for (const name of FLEET_CONTROLLERS) {
    const handover = await eventually(`${name} to see that the Application is synced`, async () => {
      const found = (await waitForFleetStatus(fleet, name)).handover;
      return found?.reason === "Synced" && found;
    });
    expect(handover.message).toContain(
      `\`cctl handover CONTROLLER…\` with the addresses of ${FLEET_CONTROLLERS.join(", ")} `,
    );
    expect(handover.warning).toContain("each time k0s starts, it reapplies the bootstrap manifest site-cni");
  }
  for (const name of FLEET_CONTROLLERS)
    expect(await fleet.node(name).shell.must(`ls ${CNI_STACK_DIRECTORY}`)).toBe("cni.yaml");
  const refused = await fleet.cctl("handover", "n11", "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([
    1,
    expect.stringContaining("all controllers of the cluster must be listed"),
  ]);
}

export async function expectCniHandedOver(fleet: HaFleet): Promise<void> {
  const before = await readCniObject(fleet.node("n11"));
  expect(before.owner).toBe("bootstrap");
  const leader = await waitForLeader(fleet);
  const output = await fleet.must("handover", ...FLEET_CONTROLLERS, "--yes");
  const order = [...output.matchAll(/^(n\d+)\b.*: handed over$/gm)].map(([, name]) => name ?? "");
  expect([order.toSorted(), order.at(-1)]).toEqual([[...FLEET_CONTROLLERS], leader]);
  for (const name of FLEET_CONTROLLERS) {
    const files = await fleet
      .node(name)
      .shell.must(`ls ${CNI_HANDED_OVER_DIRECTORY}; test -e ${CNI_STACK_DIRECTORY} || echo gone`);
    expect(files).toBe("cni.yaml\ngone");
    const { handover, config } = await waitForFleetStatus(fleet, name);
    expect([handover?.reason, config.state]).toEqual(["HandedOver", "in-sync"]);
  }
  expect(await readCniObject(fleet.node("n11"))).toEqual(before);
}

export async function expectChangesSurviveEveryLeader(fleet: HaFleet): Promise<void> {
  const read = async (name: FleetNodeName) => ({
    chart: await readChartUid(fleet.node(name)),
    cni: await readCniObject(fleet.node(name)),
  });
  const systemctl = (verb: string, name: FleetNodeName) =>
    fleet.node(name).shell.must(`systemctl ${verb} k0scontroller`, 180_000);
  let leader = await waitForLeader(fleet);
  await takeOverCniObject(fleet.node(leader));
  const expected = await read(leader);
  expect(expected.cni.owner).toBe("gitops");
  const pastLeaders = new Set<FleetNodeName>();
  let stopped: FleetNodeName | undefined;
  for (;;) {
    await Bun.sleep(RECONCILE_MS);
    expect([leader, await read(leader)]).toEqual([leader, expected]);
    if (pastLeaders.add(leader).size === FLEET_CONTROLLERS.length) break;
    // The previous leader comes back only after this one has stopped, which gives the third controller a head start.
    await systemctl("stop", leader);
    if (stopped !== undefined) await systemctl("start", stopped);
    const gone: FleetNodeName = leader;
    stopped = gone;
    leader = await waitForLeader(
      fleet,
      FLEET_CONTROLLERS.filter((name) => name !== gone),
    );
  }
  if (stopped !== undefined) await systemctl("start", stopped);
  for (const name of FLEET_CONTROLLERS) await waitForKubernetesApi(fleet.node(name));
}
