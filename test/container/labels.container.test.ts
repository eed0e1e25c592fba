// budget: 1500 s
/** Tests changes of labels and taints on a controller+worker and a worker. Each test continues from the previous one. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { formatLabels, formatTaint, type StoredTaint } from "../../k0s/labels/model.ts";
import { describeSite } from "./cluster-file/describe-site.ts";
import { runCctlOrThrow, startCctl } from "./cluster-file/run.ts";
import { CLUSTER_APPLY, type Site, type SiteMachine } from "./cluster-file/site.ts";
import { eventually } from "./harness/eventually.ts";

const taint = (key: string) => ({ key, effect: "PreferNoSchedule" });
const FIRST = { labels: { pool: "a", rack: "r1" }, taints: [taint("first")] };
const SECOND = { labels: { pool: "b" }, taints: [taint("second")] };
const THIRD = { labels: { site: "north" }, taints: [taint("third")] };
const OTHERS = ["team=x", "theirs:PreferNoSchedule"];

const machinesWith = (c1: object, w1: object, role: SiteMachine["role"] = "worker"): readonly SiteMachine[] => [
  { name: "c1", number: 11, role: "controller+worker", document: { node: c1 } },
  { name: "w1", number: 21, role, document: { node: w1 } },
];

async function readNode(site: Site, name: string) {
  const { metadata, spec } = JSON.parse(await site.node("c1").kubectl(["get", "node", name, "-o", "json"])) as {
    readonly metadata: { readonly resourceVersion: string; readonly labels: Record<string, string> };
    readonly spec: { readonly taints?: readonly StoredTaint[] };
  };
  return { ...metadata, taints: spec.taints ?? [] };
}

/** Compares the entries without a prefix, which leaves out those of Kubernetes and k0s. */
async function expectEntries(site: Site, name: string, expected: readonly string[]): Promise<void> {
  const { labels, taints } = await readNode(site, name);
  const entries = [...formatLabels(labels), ...taints.map(formatTaint)].filter((text) => !text.includes("/"));
  expect(entries.toSorted()).toEqual(expected.toSorted());
}

const readK0sRuns = (site: Site): Promise<readonly string[]> =>
  Promise.all(
    [...site.nodes.values()].map(({ shell }) => shell.must("systemctl show -p InvocationID k0scontroller k0sworker")),
  );

const clusterApply = (site: Site) => runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
const cctl = (site: Site, line: string) => startCctl(site.lab.operator, line.split(" ")).finished;

async function writeDocument(site: Site, name: string, fields: object): Promise<void> {
  const document = parse(await site.node(name).shell.must("cat /etc/corium/config.yaml")) as { node: object };
  const text = stringify({ ...document, node: { ...document.node, ...fields } });
  writeFileSync(join(site.lab.operator.directory, `${name}.yaml`), text);
}

async function resetAndClaim(site: Site, name: string): Promise<void> {
  site.node(name).console.skip();
  await runCctlOrThrow(site.lab.operator, ["reset", name, "--yes", "--confirm", name]);
  await site.lab.enroll(site.node(name));
}

describeSite("labels and taints", {
  "the Nodes register with those of the file, and someone adds others": async (site) => {
    await site.bootAndClaim(machinesWith(FIRST, FIRST));
    site.writeFile(machinesWith(FIRST, FIRST));
    await clusterApply(site);
    for (const name of ["c1", "w1"]) {
      await eventually(`someone to label ${name}`, async () => {
        const { resourceVersion, taints } = await readNode(site, name);
        const patch = {
          metadata: { resourceVersion, labels: { team: "x" } },
          spec: { taints: [...taints, taint("theirs")] },
        };
        return await site.node("c1").kubectl(["patch", "node", name, "--type", "merge", "-p", JSON.stringify(patch)]);
      });
      await expectEntries(site, name, ["pool=a", "rack=r1", "first:PreferNoSchedule", ...OTHERS]);
    }
  },

  "cctl apply changes them without restarting k0s, and a worker's taints through a controller": async (site) => {
    const runs = await readK0sRuns(site);
    for (const name of ["c1", "w1"]) await writeDocument(site, name, SECOND);
    expect((await cctl(site, "apply c1 -f c1.yaml --yes")).exitCode).toBe(0);
    expect((await cctl(site, "apply w1 -f w1.yaml --yes")).exitCode).toBe(1);
    await expectEntries(site, "w1", ["pool=b", "first:PreferNoSchedule", ...OTHERS]);
    expect((await cctl(site, "diff w1")).output).toContain("kubernetes-node-changed");
    expect((await cctl(site, "apply w1 -f w1.yaml --controller c1 --yes")).exitCode).toBe(0);
    for (const name of ["c1", "w1"]) {
      await expectEntries(site, name, ["pool=b", "second:PreferNoSchedule", ...OTHERS]);
      expect((await cctl(site, `diff ${name}`)).exitCode).toBe(0);
    }
    expect(await readK0sRuns(site)).toEqual(runs);
  },

  "cluster apply changes them without restarting k0s": async (site) => {
    const runs = await readK0sRuns(site);
    site.writeFile(machinesWith(THIRD, THIRD));
    await clusterApply(site);
    for (const name of ["c1", "w1"])
      await expectEntries(site, name, ["site=north", "third:PreferNoSchedule", ...OTHERS]);
    expect(await readK0sRuns(site)).toEqual(runs);
    expect(await clusterApply(site)).toMatch(/no change/i);
  },

  "a deleted Node registers again with the current ones": async (site) => {
    await site.node("c1").kubectl(["delete", "node", "w1"]);
    await runCctlOrThrow(site.lab.operator, ["restart", "w1", "k0sworker", "--yes"]);
    await eventually("w1 to register", () => readNode(site, "w1"));
    await expectEntries(site, "w1", ["site=north", "third:PreferNoSchedule"]);
    await eventually("w1 to record them", async () =>
      (await site.node("c1").kubectl(["get", "node", "w1", "-o", "json"])).includes("corium/labels"),
    );
  },

  "a worker that was reset joins under its old Node with those of its new document": async (site) => {
    await resetAndClaim(site, "w1");
    site.writeFile(machinesWith(THIRD, SECOND));
    await clusterApply(site);
    await expectEntries(site, "w1", ["pool=b", "second:PreferNoSchedule"]);
  },

  "a worker that was reset and joins as a controller also gets the control-plane label": async (site) => {
    await resetAndClaim(site, "w1");
    site.writeFile(machinesWith(THIRD, {}, "controller+worker"));
    await clusterApply(site);
    await expectEntries(site, "w1", []);
    expect((await readNode(site, "w1")).labels).toMatchObject({ "node-role.kubernetes.io/control-plane": "true" });
  },
});
