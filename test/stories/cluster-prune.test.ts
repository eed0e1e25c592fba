/** Drops objects and stacks from `manifests` by following the hints of `cluster apply`, `apply` and `diff`. */
import { expect, test } from "bun:test";
import { parse, stringify } from "yaml";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

const stackOf = (name: string, ...objects: readonly string[]): object => {
  const texts = objects.map((one) => `{apiVersion: v1, kind: ConfigMap, metadata: {name: ${one}, namespace: shop}}`);
  return { name, files: [{ name: "a.yaml", content: texts.join("\n---\n") }] };
};

async function createSite(names: readonly string[]): Promise<ClusterSite> {
  const site = createClusterSite();
  for (const [index, name] of names.entries()) {
    const { machine, k0s } = await site.boot(name, 11 + index);
    machine.programs.set("journalctl", k0s.stacks.journalctl);
  }
  site.write(names, `controllers: ${JSON.stringify({ manifests: [stackOf("shop", "a", "b"), stackOf("old", "c")] })}`);
  expect(await site.apply("--yes --no-kubeconfig")).toMatchObject({ status: 0 });
  return site;
}

const listObjects = (site: ClusterSite, name: string): readonly string[] => [
  ...site.node(name).k0s.stacks.there.keys(),
];

test("cluster apply deletes only with --prune, and the same command can run again", async () => {
  const names = ["c1", "c2", "c3", "w1"];
  const site = await createSite(names);
  site.write(names, `controllers: ${JSON.stringify({ manifests: [stackOf("shop", "a")] })}`);
  const refused = await site.apply("--yes --no-kubeconfig");
  const mistyped = await site.apply("--yes --no-kubeconfig --prune shpo");
  const pruned = await site.followHint(refused.all);
  const again = await site.followHint(refused.all);
  const unknown = await site.apply("--yes --no-kubeconfig --prune shpo");
  const invalid = await site.apply("--prune ../shop");
  const stackCounts = ["c1", "c2", "c3"].map((name) => site.documentOf(name)?.manifests.length);
  await site.close();
  expect([refused, mistyped, pruned, again, unknown, invalid].map(({ status }) => status)).toEqual([1, 1, 0, 0, 0, 2]);
  expect(refused.all).toContain("cctl cluster apply -f cluster.yaml --no-kubeconfig --prune old --prune shop");
  expect(pruned.all).toContain("k0s deletes ConfigMap/shop/b of stack shop");
  expect(pruned.all).toContain("k0s deletes ConfigMap/shop/c of stack old");
  expect(unknown.all).toContain("--prune shpo has no effect: there is no stack of this name");
  expect(listObjects(site, "c1")).toEqual(["ConfigMap/shop/a"]);
  expect(stackCounts).toEqual([1, 1, 1]);
}, 120_000);

test.each([
  ["diff", ["c1"]],
  ["apply", ["c1"]],
  ["apply", ["c1", "c2", "c3"]],
])(
  "cctl %s of %j gives the command that deletes",
  async (verb, names) => {
    const site = await createSite(names);
    const running = site.node("c1").state.baseline.get()?.document.text ?? "";
    site.operator.put("node.yaml", stringify({ ...parse(running), manifests: [stackOf("shop", "a", "b")] }));
    const refused = await site.cctl(`${verb} ${names.join(" ")} -f node.yaml`);
    const command = `apply ${names.join(" ")} -f node.yaml --prune old`;
    const pruned = await site.cctl(`${command} --yes`);
    await site.close();
    expect(refused).toMatchObject({ status: 1, all: expect.stringContaining(`cctl ${command}`) });
    expect(pruned).toMatchObject({ status: 0, all: expect.stringContaining("k0s deletes ConfigMap/shop/c") });
    expect(listObjects(site, "c1")).toEqual(["ConfigMap/shop/a", "ConfigMap/shop/b"]);
  },
  120_000,
);
