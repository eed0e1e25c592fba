// budget: 1500 s
/** Counts the runs of a migration hook that fails on a real k0s, and checks that its log is shown. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { packTestChart } from "../support/chart-file.ts";
import { startCctl } from "./cluster-file/run.ts";
import { CLUSTER_APPLY } from "./cluster-file/site.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { WORKLOAD_IMAGE } from "./harness/workload.ts";

const DATA = "/var/hook-test";
const PASSWORD = "correct-horse-battery";
const FAILS = `echo "login with ${PASSWORD}"; printf 'ERROR: \\033[31mconstraint violated\\n'; test -e /data/fixed`;
const LOG = /hook log: login with <[^\n]*\n.*hook log: ERROR: \\u001b\[31mconstraint violated/;

interface Release {
  readonly version: string;
  /** What the hook does after it has recorded its run. */
  readonly script?: string;
  readonly event?: string;
  readonly policy?: string;
  readonly timeout?: string;
}

/** The hook uses the host's network, so that it starts and fails as quickly as it can. */
async function setChart({ lab, file }: LifeSite, release: Release): Promise<void> {
  const { version, script = "true", event = "pre-upgrade", policy = "hook-succeeded", timeout = "5m" } = release;
  const command = ["sh", "-c", `echo ${version} >>/data/runs; sync /data/runs /data; ${script}`];
  const pod = {
    restartPolicy: "Never",
    hostNetwork: true,
    containers: [
      { name: "migrate", image: WORKLOAD_IMAGE, command, volumeMounts: [{ name: "d", mountPath: "/data" }] },
    ],
    volumes: [{ name: "d", hostPath: { path: DATA, type: "DirectoryOrCreate" } }],
  };
  const annotations = { "helm.sh/hook": event, "helm.sh/hook-delete-policy": `before-hook-creation,${policy}` };
  const spec = { backoffLimit: 0, template: { spec: pod } };
  const objects = [
    { apiVersion: "batch/v1", kind: "Job", metadata: { name: "migrate", annotations }, spec },
    { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "shop" }, data: { version } },
  ];
  const template = objects.map((object) => JSON.stringify(object, undefined, 1)).join("\n---\n");
  const { addon, bytes } = await packTestChart("shop", template, version);
  writeFileSync(join(lab.operator.directory, addon.chart), bytes);
  const values = { password: PASSWORD };
  const kubernetes = { podSecurity: { exemptNamespaces: ["default"] } };
  file.blocks.controllers = {
    ha: undefined,
    kubernetes,
    addons: [{ ...addon, namespace: "default", timeout, values }],
  };
}

async function startApply(site: LifeSite, release: Release) {
  await setChart(site, release);
  site.writeFile(site.file.machines, site.file.blocks);
  return startCctl(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
}

const cctl = async (site: LifeSite, ...args: string[]): Promise<string> =>
  (await startCctl(site.lab.operator, args).finished).output;

const countRuns = async (site: LifeSite, version: string): Promise<number> =>
  (await site.node("s1").shell.must(`cat ${DATA}/runs`)).split("\n").filter((line) => line.trim() === version).length;

async function expectOneFailedRun(site: LifeSite, release: Release): Promise<void> {
  const { exitCode, output } = await (await startApply(site, { ...release, script: FAILS })).finished;
  expect({ exitCode, output }).toEqual({ exitCode: 1, output: expect.stringMatching(LOG) });
  expect(output).toContain("hook Job default/migrate failed with exit code 1");
  expect(output).not.toContain(PASSWORD);
  expect(await countRuns(site, release.version)).toBe(1);
}

describeRealLife("an upgrade whose hook fails", (step) => {
  step("starts from an installed add-on", async (site) => {
    site.file.machines = [{ name: "s1", number: 11, role: "single" }];
    site.file.blocks = { all: { cluster: { name: "demo" } } };
    await setChart(site, { version: "1.0.0" });
    await site.bootAndClaim(site.file.machines);
    await site.apply();
  });

  step("runs a pre-upgrade hook once, and shows its log in the error, the status and the events", async (site) => {
    await expectOneFailedRun(site, { version: "2.0.0" });
    await eventually("the status to show the log", async () => LOG.test(await cctl(site, "status", "s1")));
    expect(await cctl(site, "events", "s1")).toContain("constraint violated");
  });

  step("runs the previous version's hook when that version is applied again", async (site) => {
    await setChart(site, { version: "1.0.0" });
    await site.apply();
    expect([await countRuns(site, "1.0.0"), await countRuns(site, "2.0.0")]).toEqual([1, 1]);
  });

  step("keeps the log of a post-upgrade hook that Helm deletes when it fails", (site) =>
    expectOneFailedRun(site, { version: "3.0.0", event: "post-upgrade", policy: "hook-failed" }),
  );

  step("tries again when the timeout changes", async (site) => {
    await site.node("s1").shell.must(`touch ${DATA}/fixed`);
    await setChart(site, {
      version: "3.0.0",
      event: "post-upgrade",
      policy: "hook-failed",
      script: FAILS,
      timeout: "6m",
    });
    await site.apply();
    expect(await countRuns(site, "3.0.0")).toBe(2);
  });

  step("does not repeat a hook that a power loss has killed, and still goes back", async (site) => {
    const run = await startApply(site, { version: "4.0.0", script: "echo migrating; sleep 600" });
    await eventually("the hook to run", async () => (await countRuns(site, "4.0.0")) === 1);
    await site.node("s1").cut();
    await site.node("s1").start();
    await run.finished;
    await eventually("the pause", async () => /interrupted while it ran/.test(await cctl(site, "status", "s1")));
    await setChart(site, { version: "3.0.0" });
    await site.apply();
    expect(await countRuns(site, "4.0.0")).toBe(1);
  });
});
