/** A full /var on a controller. The node keeps its small /var afterwards, whose files the host cannot see. */
import { expect } from "bun:test";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { moveVarToImage } from "../../../sandbox/container/var-image.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";
import { expectWritableAndHealthy } from "./clusters.ts";

const VOLUME = "/srv/hog";
const VAR_MIB = 4096;
const COMMAND_TIMEOUT_MS = 240_000;

const cctl = (site: LifeSite, command: string): Promise<string> =>
  site.lab.operator.must([...command.split(" "), "--yes"], COMMAND_TIMEOUT_MS);

const waitForOutput = (site: LifeSite, command: string, pattern: RegExp): Promise<string> =>
  eventually(`cctl ${command} to match ${pattern}`, async () => {
    const output = await cctl(site, command);
    if (!pattern.test(output)) throw new Error(output);
    return output;
  });

function followHint(site: LifeSite, output: string, verb: string): Promise<string> {
  const hint = new RegExp(`cctl (${verb} [^\`\\n]+)`).exec(output)?.[1];
  if (hint === undefined) throw new Error(`no hint names cctl ${verb}:\n${output}`);
  return cctl(site, hint.replace("PATH", VOLUME));
}

const waitForReserve = (site: LifeSite, name: string): Promise<unknown> =>
  eventually("the reserve to be held", async () =>
    (await site.lab.operator.status(name))?.storage.space?.some(({ reserve }) => (reserve?.heldBytes ?? 0) > 0),
  );

const create = (node: ContainerNode, kind: string, name: string, fields: object): Promise<string> =>
  eventually(`${node.name} to store a ${kind}`, () => {
    const object = { apiVersion: "v1", kind, metadata: { name, namespace: "default" }, ...fields };
    return node.kubectl(["apply", "--request-timeout=15s", "-f", "-"], JSON.stringify(object));
  });

const expectWrite = (node: ContainerNode): Promise<string> =>
  create(node, "ConfigMap", crypto.randomUUID(), { data: { text: "x".repeat(100_000) } });

async function expectDatastoreSurvivesFullVolume(site: LifeSite, node: ContainerNode): Promise<void> {
  await node.cut();
  await moveVarToImage(node, VAR_MIB);
  await node.start();
  // The free space changes while k0s unpacks its programs.
  await expectWritableAndHealthy(site);
  await waitForReserve(site, node.name);
  // Container nodes evict pods at 1 %, so the warning starts at 10 %.
  const allButSixPercent = `$(($(stat -f -c '(%a - %b * 6 / 100) * %S' /var)))`;
  await node.shell.must(`mkdir ${VOLUME} && fallocate -l ${allButSixPercent} ${VOLUME}/old`);
  await waitForOutput(site, `status ${node.name}`, /space \/var: almost full/);

  const command = ["sh", "-c", "cat /dev/zero >/data/new"];
  const spec = {
    nodeName: node.name,
    hostNetwork: true,
    restartPolicy: "Never",
    // The kubelet does not evict such a pod before it has filled the disk.
    priorityClassName: "system-node-critical",
    containers: [{ name: "hog", image: WORKLOAD_IMAGE, command, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
    volumes: [{ name: "data", hostPath: { path: VOLUME } }],
  };
  // Pod Security allows a pod to use the host only in this namespace.
  await create(node, "Pod", "hog", { metadata: { name: "hog", namespace: "kube-system" }, spec });
  await waitForOutput(site, `status ${node.name}`, /space \/var: full[^]*reports DiskPressure/);
  await expectWrite(node);
  await eventually("the pod to be deleted", () =>
    node.kubectl(["delete", "pod", "hog", "-n", "kube-system", "--force"]),
  );
}

async function expectRecoveryFromZeroBytes(site: LifeSite, node: ContainerNode): Promise<void> {
  // This takes the blocks that are reserved for the datastore too, as a privileged pod can.
  const uid = "$(findmnt -no OPTIONS /var | sed 's/.*resuid=//; s/,.*//')";
  expect((await node.shell.run(`setpriv --reuid=${uid} cat /dev/zero >${VOLUME}/rest`)).stderr).toContain("No space");
  await node.cut();
  await node.start();
  const status = await waitForOutput(site, `status ${node.name}`, /space \/var: full/);
  await waitForOutput(site, `events ${node.name}`, /\/var is full/);
  const usage = await followHint(site, status, "disk usage");
  expect(usage).toMatch(/PATH\n.* volume +\/srv\/hog\n/);

  await followHint(site, status, "disk release-reserve");
  await expectWrite(node);
  await eventually("containerd to respond", () => followHint(site, usage, "disk free"));
  expect(await node.shell.must("k0s ctr images list --quiet")).toContain(WORKLOAD_IMAGE);
  expect(await node.shell.must(`ls ${VOLUME}`)).toBe("new\nold\nrest");

  await followHint(site, usage, "disk delete");
  await waitForReserve(site, node.name);
  // The kubelet reports pressure in this boot only if it started before the reserve was released.
  const after = await waitForOutput(site, `status ${node.name}`, /node ready/);
  if (after.includes("DiskPressure")) await followHint(site, after, "restart");
  await expectWritableAndHealthy(site);
}

async function expectFullVarEnds(site: LifeSite, name: string): Promise<void> {
  await expectDatastoreSurvivesFullVolume(site, site.node(name));
  await expectRecoveryFromZeroBytes(site, site.node(name));
}

export const expectFullVarEndsOnSingleNode = (site: LifeSite): Promise<void> => expectFullVarEnds(site, "s1");

export const expectFullVarEndsOnOneController = (site: LifeSite): Promise<void> => expectFullVarEnds(site, "c3");
