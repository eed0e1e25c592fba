/** Follows a manifest that Kubernetes rejects through `cluster apply`, its rerun, `diff -f` and `status`. */
import { expect, spyOn, test } from "bun:test";
import { toFailedCheck } from "../../api/checks/report.ts";
import { createManifestStackReconciler } from "../../supervisor/applications/manifest-watch.ts";
import { createClusterSite } from "./cluster-site.ts";

const SHOP = "all: { cluster: { name: shop } }";
const WIDGET = "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}";

test("every command fails while k0s rejects a manifest of the file", async () => {
  const site = createClusterSite();
  const { machine, k0s, state, services } = await site.boot("c1", 11);
  site.write(["c1"], SHOP);
  expect((await site.apply("--yes --no-kubeconfig")).status).toBe(0);
  k0s.stacks.unknownKinds.add("widgets.example.org/v1 Widget");
  machine.programs.set("journalctl", k0s.stacks.journalctl);
  const ports = { host: machine, state, emit() {}, memoryPath: "/run/m.json", stateDir: "/var/lib/corium" };
  const watch = createManifestStackReconciler({ ...ports, stacks: () => ["site"], isController: () => true });
  const recent = services.status.recent.bind(services.status);
  // Story nodes run no watches, so the manifest watch polls whenever the status is read.
  spyOn(services.status, "recent").mockImplementation(async () => {
    await watch.round();
    const node = await recent();
    const checks = watch.healthProblems().map(toFailedCheck);
    return checks.length === 0 ? node : { ...node, health: { ...node.health, checks, verdict: "degraded" } };
  });

  const manifests = [{ name: "site", files: [{ name: "a.yaml", content: WIDGET }] }];
  site.write(["c1"], `${SHOP}\ncontrollers: ${JSON.stringify({ manifests })}`);
  const apply = "cluster apply --yes --no-kubeconfig";
  const results = [];
  for (const line of [apply, apply, `${apply} --dry-run`, "diff", "status --check"]) {
    const { status, all } = await site.cctl(`${line} -f cluster.yaml`);
    results.push([status, all.includes("the cluster has no kind Widget")]);
  }
  expect((await site.cctl(`${apply} -f cluster.yaml`)).all).toContain("; correct the object in the document");
  const { out } = await site.cctl("status -f cluster.yaml");
  await site.close();
  expect(out).toMatch(/: in the file, but not working: .*Widget/);
  expect(out).not.toMatch(/differs from the file|to see the plan/);
  expect(results).toEqual([1, 1, 1, 5, 5].map((status) => [status, true]));
}, 120_000);
