/** Tests that `cctl cluster apply` succeeds only if the cluster runs the file's add-ons. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

let site: ClusterSite;

function applyVersion(version: string) {
  const head = `controllers: { addons: [{ name: web, chart: "oci://r.example/web", version: ${version} }] }`;
  site.write(["c1"], head, { c1: { role: "controller+worker" } });
  return site.apply();
}

async function expectEveryRunFails(text: string): Promise<void> {
  for (const flags of ["--yes --timeout 1s", "--dry-run"]) {
    const { status, all } = await site.apply(flags);
    expect([status, all]).toEqual([1, expect.stringContaining(text)]);
    expect(all).not.toContain("matches the file");
  }
}

beforeEach(async () => {
  site = createClusterSite();
  await site.boot("c1", 11);
  expect((await applyVersion("1.0.0")).all).toContain("matches the file");
});
afterEach(() => site.close());

test("a failed upgrade fails every run until the file is reverted", async () => {
  site.node("c1").k0s.charts.fails = ({ version }) => (version === "2.0.0" ? "no such version" : undefined);
  expect((await applyVersion("2.0.0")).status).toBe(1);
  await expectEveryRunFails("add-on web: no such version");
  expect((await applyVersion("1.0.0")).all).toContain("matches the file");
});

test("an uninstalled add-on that is still in the file fails every run", async () => {
  site.node("c1").k0s.charts.objects.delete("web");
  await expectEveryRunFails("add-on web is not installed");
});
