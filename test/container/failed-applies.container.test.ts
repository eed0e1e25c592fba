// budget: 2400 s
/**
 * Makes `cctl cluster apply` fail on a real k0s, and compares what it and its rerun report with the cluster. Each group
 * has machines of its own; select one with `bun test -t TITLE`.
 */
import { expect } from "bun:test";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatTestNetworkIp } from "../../sandbox/container/network.ts";
import { readFileOrEmpty } from "../../sandbox/container/process.ts";
import { packTestChart } from "../support/chart-file.ts";
import { expectNothingPending } from "./cluster-file/checks.ts";
import { type CctlRun, startCctl, waitDuring } from "./cluster-file/run.ts";
import { CLUSTER_APPLY, SITE_CONTROLLERS } from "./cluster-file/site.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { WORKLOAD_IMAGE } from "./harness/workload.ts";

const MATCHES = /match(?:es)? the file/;
/** Nothing listens on this port of the node. */
const MISSING_IMAGE = "127.0.0.1:1/missing:2";
const NEW_NAME = "api.example.net";

function startApply(site: LifeSite, flag = "--yes"): CctlRun {
  site.writeFile(site.file.machines, site.file.blocks);
  return startCctl(site.lab.operator, [...CLUSTER_APPLY, flag]);
}

/** Expects that cctl fails before the test has to end it, and returns its output. */
async function expectFailure(run: CctlRun): Promise<string> {
  const { exitCode, output } = await run.finished;
  expect({ hasFailed: exitCode !== 0, signal: run.process.signalCode }).toEqual({ hasFailed: true, signal: null });
  expect(output).not.toMatch(MATCHES);
  expect(output).not.toMatch(/^cctl: (?:interrupted|stopped watching)/m);
  return output;
}

/** The pod uses the host's network, so that it does not wait for the CNI. */
async function setWebChart({ lab, file }: LifeSite, version: string, image: string, timeout: string): Promise<void> {
  const labels = { app: "web" };
  const containers = [{ name: "web", image, command: ["httpd", "-f", "-p", "127.0.0.1:18080", "-h", "/"] }];
  const template = { metadata: { labels }, spec: { containers, hostNetwork: true, terminationGracePeriodSeconds: 1 } };
  const spec = { strategy: { type: "Recreate" }, selector: { matchLabels: labels }, template };
  const deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec };
  const { addon, bytes } = await packTestChart("web", JSON.stringify(deployment, undefined, 1), version);
  writeFileSync(join(lab.operator.directory, addon.chart), bytes);
  const kubernetes = { podSecurity: { exemptNamespaces: ["default"] } };
  file.blocks.controllers = { ha: undefined, kubernetes, addons: [{ ...addon, namespace: "default", timeout }] };
}

/** Expects that the good image runs, and that Helm has made this many installations, upgrades and rollbacks. */
async function expectWebRuns(site: LifeSite, revisions: number): Promise<void> {
  const get = async (...args: string[]) => (await site.node("s1").kubectl(["get", "-n", "default", ...args])).trim();
  const fields = "jsonpath={.status.readyReplicas} {.spec.template.spec.containers[0].image}";
  expect(await get("deployment", "web", "-o", fields)).toBe(`1 ${WORKLOAD_IMAGE}`);
  expect((await get("secrets", "-l", "owner=helm,name=web", "-o", "name")).split("\n")).toHaveLength(revisions);
}

function expectUpgradeExplained(output: string): void {
  expect(output).toMatch(new RegExp(`(?:web failed|failed to upgrade): image ${MISSING_IMAGE} cannot be pulled`));
  expect(output).toContain("previous settings (version 1.0.0)");
}

describeRealLife("an upgrade to a missing image", (step) => {
  step("starts from a running application", async (site) => {
    site.file.machines = [{ name: "s1", number: 11, role: "single" }];
    site.file.blocks = { all: { cluster: { name: "demo" } } };
    await setWebChart(site, "1.0.0", WORKLOAD_IMAGE, "10m");
    await site.bootAndClaim(site.file.machines);
    expect(await site.apply()).toMatch(MATCHES);
    await expectWebRuns(site, 1);
  });

  step("fails, names the image, and leaves the application running", async (site) => {
    await setWebChart(site, "2.0.0", MISSING_IMAGE, "90s");
    expectUpgradeExplained(await expectFailure(startApply(site)));
    await expectWebRuns(site, 3);
  });

  step("fails the rerun, the dry run and the health check, without another attempt", async (site) => {
    expectUpgradeExplained(await expectFailure(startApply(site)));
    expectUpgradeExplained(await expectFailure(startApply(site, "--dry-run")));
    expectUpgradeExplained((await startCctl(site.lab.operator, ["status", "s1"]).finished).output);
    expect((await site.lab.operator.status("s1"))?.health.verdict).toBe("degraded");
    await expectWebRuns(site, 3);
  });

  step("ends when the file is reverted", async (site) => {
    await setWebChart(site, "1.0.0", WORKLOAD_IMAGE, "10m");
    expect(await site.apply()).toMatch(MATCHES);
    await expectWebRuns(site, 4);
  });
});

const hasNewName = (site: LifeSite, name: string): boolean =>
  readFileOrEmpty(join(site.node(name).directory, "state/etc/k0s/k0s.yaml")).includes(NEW_NAME);

describeRealLife("a power loss during an apply", (step) => {
  const cluster = { name: "demo", endpoint: formatTestNetworkIp(11) };

  step("starts from three controllers", async (site) => {
    site.file.machines = SITE_CONTROLLERS.map((machine) => ({ ...machine, role: "controller" }));
    site.file.blocks = { all: { cluster }, controllers: { ha: undefined } };
    await site.bootAndClaim(site.file.machines);
    expect(await site.apply()).toMatch(MATCHES);
  });

  step("is noticed, and ends the run without blaming the file", async (site) => {
    site.file.blocks.all = { cluster: { ...cluster, subjectAltNames: [NEW_NAME] } };
    const run = startApply(site);
    const name = await waitDuring(run, "the second controller to restart k0s", () => {
      const second = [...run.output().matchAll(/(c\d) +restarting k0s/g)][1]?.[1];
      return second !== undefined && hasNewName(site, second) ? second : undefined;
    });
    const printedLength = run.output().length;
    await site.node(name).cut();
    const cutAtMs = performance.now();
    const notice = new RegExp(`lost contact with ${name}|${name}.* (?:is not|stopped) responding`);
    await waitDuring(run, "cctl to notice", () => notice.exec(run.output().slice(printedLength))?.[0]);
    process.stdout.write(
      `cctl noticed the power loss of ${name} after ${Math.round(performance.now() - cutAtMs)} ms\n`,
    );
    await site.node(name).start();
    expect(await expectFailure(run)).not.toMatch(/fix the file|did not come back up/);
    await eventually(`${name} to roll back`, async () => !hasNewName(site, name));
  });

  step("leaves a change that the same command completes", async (site) => {
    for (const { name } of site.file.machines) {
      await eventually(`the API server of ${name}`, () => site.node(name).kubectl(["get", "--raw", "/readyz"]));
    }
    // After a power loss, k0s resumes its heartbeat only when its old Lease has expired.
    await eventually("the quorum check to pass", () => site.lab.operator.must([...CLUSTER_APPLY, "--dry-run"]));
    expect(await site.apply()).toMatch(MATCHES);
    await expectNothingPending(site, site.file.machines);
    for (const { name } of site.file.machines) {
      const certificate = await site.node(name).shell.must("cat /var/lib/k0s/pki/server.crt");
      expect(new X509Certificate(certificate).subjectAltName).toContain(NEW_NAME);
    }
  });
});
