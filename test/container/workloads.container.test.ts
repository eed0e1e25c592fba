// budget: 1800 s
/** Breaks k0s's own workloads and an application on a real k0s, all at once, and expects the status to name each cause. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../sandbox/until.ts";
import { packTestChart } from "../support/chart-file.ts";
import { startCctl } from "./cluster-file/run.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { WORKLOAD_IMAGE } from "./harness/workload.ts";

const MACHINE = { name: "c1", number: 11, role: "controller+worker" } as const;
const WAIT = { limitMs: 10 * 60_000, everyMs: 5_000 };
const CONTAINER = "/spec/template/spec/containers/0";
const SYSTEM_DAEMON_SETS = ["kube-proxy", "kube-router", "konnectivity-agent"];

const EXPECTED_CAUSES = {
  "workload kube-system/coredns": "CrashLoopBackOff",
  "workload kube-system/konnectivity-agent": "CrashLoopBackOff",
  "workload kube-system/kube-proxy": "CrashLoopBackOff",
  "workload kube-system/kube-router": "CrashLoopBackOff",
  "workload default/web": "CrashLoopBackOff",
  "workload default/hog": "OOMKilled",
  "workload default/db": "Unschedulable",
  "workload gitops/included": "CrashLoopBackOff",
  "workload default/unlabeled": "CrashLoopBackOff",
};

function renderDeployment(name: string, script = "sleep 1d", metadata: object = {}): string {
  const labels = { app: name };
  const resources = { limits: { memory: "32Mi" } };
  const containers = [{ name, image: WORKLOAD_IMAGE, command: ["sh", "-c", `exec ${script}`], resources }];
  const template = { metadata: { labels }, spec: { terminationGracePeriodSeconds: 0, containers } };
  const spec = { strategy: { type: "Recreate" }, selector: { matchLabels: labels }, template };
  const object = {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name, namespace: "default", ...metadata },
    spec,
  };
  return JSON.stringify(object, undefined, 1);
}

const FAILING_CRON_JOB = `apiVersion: batch/v1
kind: CronJob
metadata: { name: report, namespace: default }
spec:
  schedule: "* * * * *"
  jobTemplate:
    spec:
      template:
        metadata: { labels: { app: idle } }
        spec: { restartPolicy: Never, containers: [{ name: report, image: "${WORKLOAD_IMAGE}", command: ["false"] }] }
`;

const kubectl = (site: LifeSite, words: string, stdin?: string): Promise<string> =>
  site.node("c1").kubectl(words.split(" "), stdin);

const patch = (site: LifeSite, object: string, op: string, path: string, value: unknown): Promise<string> =>
  site.node("c1").kubectl(["patch", ...object.split(" "), "--type=json", "-p", JSON.stringify([{ op, path, value }])]);

async function editCorefile(site: LifeSite, from: string, to: string): Promise<void> {
  const corefile = await kubectl(site, "get -n kube-system configmap coredns -o jsonpath={.data.Corefile}");
  await patch(site, "-n kube-system configmap/coredns", "replace", "/data/Corefile", corefile.replace(from, to));
  await kubectl(site, "delete -n kube-system pods -l k8s-app=kube-dns --wait=false");
}

async function readFailedWorkloads(site: LifeSite): Promise<Readonly<Record<string, string>>> {
  const checks = (await site.lab.operator.status("c1"))?.health.checks ?? [];
  const failed = checks.filter(({ name, ok }) => !ok && name.includes("workload"));
  return Object.fromEntries(failed.map(({ name, message = "" }) => [name, message.split(";")[0] ?? ""]));
}

async function expectSiteRuns(site: LifeSite): Promise<void> {
  const { addon, bytes } = await packTestChart(
    "shop",
    [renderDeployment("web"), renderDeployment("hog")].join("\n---\n"),
  );
  writeFileSync(join(site.lab.operator.directory, addon.chart), bytes);
  const content = [renderDeployment("db"), renderDeployment("idle"), FAILING_CRON_JOB].join("\n---\n");
  const manifests = [{ name: "shop", files: [{ name: "shop.yaml", content: `---\n${content}` }] }];
  site.file.machines = [MACHINE];
  site.file.blocks.controllers = { ha: undefined, addons: [addon], manifests };
  await site.bootAndClaim([MACHINE]);
  await site.apply();
  const ready = await kubectl(site, "get deployments -o jsonpath={.items[*].status.readyReplicas}");
  expect(ready).toBe("1 1 1 1");
  expect((await site.lab.operator.status("c1"))?.health.checks).toContainEqual(
    expect.objectContaining({ name: "workloads", ok: true }),
  );
}

async function expectCausesNamed(site: LifeSite): Promise<void> {
  await kubectl(site, "scale deployment/idle --replicas=0");
  await kubectl(site, "create namespace gitops");
  await kubectl(site, "label namespace gitops corium/health=exclude");
  for (const [name, metadata] of [
    ["included", { namespace: "gitops", labels: { "corium/health": "include" } }],
    ["excluded", { namespace: "gitops" }],
    ["unlabeled", {}],
  ] as const)
    await kubectl(site, "apply -f -", renderDeployment(name, "false", metadata));
  await patch(site, "deployment/web", "replace", `${CONTAINER}/command/2`, "sleep 5; exit 1");
  await patch(site, "deployment/hog", "replace", `${CONTAINER}/command/2`, "exec tail /dev/zero");
  await patch(site, "deployment/db", "add", "/spec/template/spec/nodeSelector", { disk: "none" });
  await editCorefile(site, "errors", "mistakes");
  for (const name of SYSTEM_DAEMON_SETS)
    await patch(site, `-n kube-system daemonset/${name}`, "add", `${CONTAINER}/args/-`, "--no-such-flag");

  const names = Object.keys(EXPECTED_CAUSES);
  const failed = await until(
    "the status to name every broken workload",
    async () => {
      const found = await readFailedWorkloads(site);
      return names.every((name) => name in found) && found;
    },
    WAIT,
  );
  const messages = Object.entries(EXPECTED_CAUSES).map(([name, cause]) => [name, `0 of 1 pods ready (${cause})`]);
  expect(failed).toEqual(Object.fromEntries(messages));
  expect((await site.lab.operator.status("c1"))?.health.verdict).toBe("degraded");
}

async function expectRerunFails(site: LifeSite): Promise<void> {
  const argv = ["cluster", "apply", "-f", "cluster.yaml", "--no-kubeconfig", "--timeout", "5s", "--yes"];
  const { exitCode, output } = await startCctl(site.lab.operator, argv).finished;
  expect(exitCode).toBe(1);
  expect(output).toContain("c1: workload default/db: 0 of 1 pods ready (Unschedulable)");
  expect(output).toContain("c1: warning: workload gitops/included");
  expect(output).toContain("c1: warning: workload default/unlabeled");
}

async function expectChecksClear(site: LifeSite): Promise<void> {
  await kubectl(site, "rollout undo deployment/web deployment/hog deployment/db");
  await kubectl(site, "label -n gitops deployment/included corium/health-");
  await kubectl(site, "label deployment/unlabeled corium/health=exclude");
  for (const name of SYSTEM_DAEMON_SETS) await kubectl(site, `rollout undo -n kube-system daemonset/${name}`);
  await editCorefile(site, "mistakes", "errors");
  await until(
    "c1 to be healthy",
    async () => (await site.lab.operator.status("c1"))?.health.verdict === "healthy",
    WAIT,
  );
  await site.apply();
}

describeRealLife("the workloads of a site", (step) => {
  step("are ready when cluster apply ends", expectSiteRuns);
  step("are named with their causes, unless they are Jobs, scaled to zero or not included", expectCausesNamed);
  step("fail a run that has nothing to change", expectRerunFails);
  step("are healthy again once they are mended", expectChecksClear);
});
