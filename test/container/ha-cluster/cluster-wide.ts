/** Test cases: an add-on and the CNI handover reach all controllers or none, and persist whichever controller leads. */
import { expect } from "bun:test";
import { HANDED_OVER_FOLDER, helloAddonFrom, STACK_FOLDER } from "../../qemu/harness/documents.ts";
import { eventually } from "../harness/eventually.ts";
import { installArgoCd, readCniObject, setApplication, takeOverCniObject } from "../harness/gitops.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { CONTROLLERS, type Fleet, type NodeName, statusOf, waitForApi, waitForLeader } from "./fleet.ts";

/** A new leader applies its manifests and add-ons within this time. */
const RECONCILE_MS = 5000;

function applyAddon(fleet: Fleet, names: readonly NodeName[]) {
  const file = fleet.writeFile("site.yaml", `${fleet.documentOf("n11")}${helloAddonFrom(fleet.chartsUrl)}`);
  return fleet.cctl("apply", ...names, "--file", file, "--yes");
}

const readChartUid = (controller: ContainerNode): Promise<string> =>
  eventually("the add-on's Chart", async () => {
    const argv = ["get", "charts", "-n", "kube-system", "-o", "jsonpath={.items[*].metadata.uid}"];
    return (await controller.kubectl(argv)).trim() || undefined;
  });

export async function partialApplyIsRefused(fleet: Fleet): Promise<void> {
  const hashConfigs = (): Promise<readonly string[]> =>
    Promise.all(
      CONTROLLERS.map((name) => fleet.node(name).shell.must("sha256sum /etc/k0s/k0s.yaml /etc/corium/config.yaml")),
    );
  const expectRefusal = async (names: readonly NodeName[], exitCode: number, message: string): Promise<void> => {
    expect(await applyAddon(fleet, names)).toMatchObject({ exitCode, stderr: expect.stringContaining(message) });
  };
  const before = await hashConfigs();
  await expectRefusal(["n11"], 1, "cctl apply N1 N2 N3 --file FILE");
  await expectRefusal(["n11", "n12"], 1, "n13 of this cluster's controllers is not named");
  await fleet.node("n13").shell.must("systemctl stop corium-apid");
  await expectRefusal(CONTROLLERS, 3, "nothing was changed on any node");
  await fleet.node("n13").shell.must("systemctl start corium-apid");
  await statusOf(fleet, "n13");
  expect(await hashConfigs()).toEqual(before);
}

export async function addonIsApplied(fleet: Fleet): Promise<void> {
  const leader = await waitForLeader(fleet);
  expect(await applyAddon(fleet, CONTROLLERS)).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining(`${leader} (leads)\n`),
  });
  const statuses = await Promise.all(CONTROLLERS.map((name) => statusOf(fleet, name)));
  const digests = new Set(statuses.map(({ config }) => config.clusterDigest));
  expect([...digests]).toEqual([expect.stringMatching(/^[\da-f]{64}$/)]);
  await readChartUid(fleet.node("n11"));
  expect((await applyAddon(fleet, CONTROLLERS)).stdout).toContain("unchanged, nothing to do");
}

export async function handoverWaitsForCommand(fleet: Fleet): Promise<void> {
  await installArgoCd(fleet.node("n11"));
  await setApplication(fleet.node("n11"), { sync: "Synced", health: "Healthy" });
  for (const name of CONTROLLERS) {
    const handover = await eventually(`${name} to see that the Application is synced`, async () => {
      const found = (await statusOf(fleet, name)).handover;
      return found?.reason === "Synced" && found;
    });
    expect(handover.message).toContain(`\`cctl handover ${CONTROLLERS.join(" ")}\``);
    expect(handover.warning).toContain("each start of k0s applies the bootstrap manifest site-cni");
  }
  for (const name of CONTROLLERS) expect(await fleet.node(name).shell.must(`ls ${STACK_FOLDER}`)).toBe("cni.yaml");
  const refused = await fleet.cctl("handover", "n11", "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("of this cluster's controllers")]);
}

export async function cniIsHandedOver(fleet: Fleet): Promise<void> {
  const before = await readCniObject(fleet.node("n11"));
  expect(before.owner).toBe("bootstrap");
  const leader = await waitForLeader(fleet);
  const output = await fleet.must("handover", ...CONTROLLERS, "--yes");
  const order = [...output.matchAll(/^(n\d+)\b.*: handed over$/gm)].map(([, name]) => name ?? "");
  expect([order.toSorted(), order.at(-1)]).toEqual([[...CONTROLLERS], leader]);
  for (const name of CONTROLLERS) {
    const files = await fleet.node(name).shell.must(`ls ${HANDED_OVER_FOLDER}; test -e ${STACK_FOLDER} || echo gone`);
    expect(files).toBe("cni.yaml\ngone");
    const { handover, config } = await statusOf(fleet, name);
    expect([handover?.reason, config.state]).toEqual(["HandedOver", "in-sync"]);
  }
  expect(await readCniObject(fleet.node("n11"))).toEqual(before);
}

export async function changesSurviveEveryLeader(fleet: Fleet): Promise<void> {
  const read = async (name: NodeName) => ({
    chart: await readChartUid(fleet.node(name)),
    cni: await readCniObject(fleet.node(name)),
  });
  const systemctl = (verb: string, name: NodeName) =>
    fleet.node(name).shell.must(`systemctl ${verb} k0scontroller`, 180_000);
  let leader = await waitForLeader(fleet);
  await takeOverCniObject(fleet.node(leader));
  const expected = await read(leader);
  expect(expected.cni.owner).toBe("gitops");
  const pastLeaders = new Set<NodeName>();
  let stopped: NodeName | undefined;
  for (;;) {
    await Bun.sleep(RECONCILE_MS);
    expect([leader, await read(leader)]).toEqual([leader, expected]);
    if (pastLeaders.add(leader).size === CONTROLLERS.length) break;
    // The previous leader comes back only after this one has stopped, which gives the third controller a head start.
    await systemctl("stop", leader);
    if (stopped !== undefined) await systemctl("start", stopped);
    const gone: NodeName = leader;
    stopped = gone;
    leader = await waitForLeader(
      fleet,
      CONTROLLERS.filter((name) => name !== gone),
    );
  }
  if (stopped !== undefined) await systemctl("start", stopped);
  for (const name of CONTROLLERS) await waitForApi(fleet.node(name));
}
