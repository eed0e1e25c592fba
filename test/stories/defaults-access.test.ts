/** Tests that the obvious commands give out only keys that can be revoked, and that those stay revoked. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import type { Exec } from "../../lib/core/ports.ts";
import { type FakeGrants, fakeGrantStore } from "../support/fake-grant-store.ts";
import { noPrograms } from "../support/run-cctl.ts";
import { type ClusterSite, createClusterSite, KUBECONFIG } from "./cluster-site.ts";

setDefaultTimeout(180_000);

let site: ClusterSite;
let grants: FakeGrants;

beforeEach(async () => {
  site = createClusterSite();
  await site.boot("c1", 11);
  site.write(["c1"]);
  site.operator.put("secrets/s3", "key", { mode: 0o600 });
  expect((await site.apply()).status).toBe(0);
  grants = { records: [] };
  Object.assign(site.node("c1").services, { kubeconfigs: fakeGrantStore(grants, () => KUBECONFIG) });
});
afterEach(() => site.close());

async function run(line: string): Promise<string> {
  const { status, all } = await site.cctl(line);
  expect([status, all]).toEqual([0, all]);
  return all;
}

test("cctl kubeconfig issues a revocable key, and somebody else's needs a role", async () => {
  await run("kubeconfig c1");
  const own = grants.records[0]?.issuedBy;
  await run(`kubeconfig c1 --user ${own}`);
  expect(await site.cctl("kubeconfig c1 --user bob")).toMatchObject({ status: 2, out: "" });
  await run("kubeconfig c1 --user bob --role view");
  expect(grants.records.map(({ user, role }) => `${user} ${role}`)).toEqual([
    `${own} admin`,
    `${own} admin`,
    "bob view",
  ]);
  expect(await run("audit c1")).not.toMatch(/GET \/v1\/kubeconfig\b/);
});

test("while Kubernetes is down, cctl kubeconfig names --emergency, which works", async () => {
  grants.failing = "everything";
  const { status, out, err } = await site.cctl("kubeconfig c1");
  expect([status, out]).toEqual([1, ""]);
  expect(await run(/`cctl (kubeconfig c1 --emergency)`/.exec(err)?.[1] ?? "")).toContain("client-key-data");
});

test("cluster apply makes Git ignore its kubeconfig and the secrets", () => {
  expect(site.operator.text(".gitignore")).toBe("/secrets/\n*.kubeconfig\n*.kubeconfig.old*\n");
});

test("no key is written to a file that Git tracks", async () => {
  site.operator.put(".git/HEAD", "");
  site.operator.put("shop.kubeconfig", "committed");
  const exec: Exec = async (request) => ({
    ...(await noPrograms(request)),
    exitCode: 0,
    stdout: request.argv.includes("ls-files") && request.argv.includes("shop.kubeconfig") ? "shop.kubeconfig\0" : "",
  });
  for (const line of ["cluster apply -f cluster.yaml --yes", "kubeconfig c1 --output-file shop.kubeconfig --force"]) {
    const { status, err } = await site.cctl(line, { exec });
    expect([status, err]).toEqual([1, expect.stringContaining("git rm --cached shop.kubeconfig")]);
  }
  expect([site.operator.text("shop.kubeconfig"), grants.records]).toEqual(["committed", []]);
});
