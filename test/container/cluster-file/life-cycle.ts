/** Test cases for a cluster that one uninterrupted `cluster apply` creates. */
import { expect } from "bun:test";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { CLAIM_LINE_PATTERN } from "../../../sandbox/qemu/node.ts";
import { until } from "../../../sandbox/until.ts";
import { eventually } from "../harness/eventually.ts";
import { expectApplyChangesNothing, expectNothingPending, expectOneCluster, snapshotNodes } from "./checks.ts";
import { type PromptReply, runCctlOnTerminal, runCctlOrThrow, startCctl } from "./run.ts";
import {
  CLUSTER_APPLY,
  CLUSTER_FILE,
  KUBECONFIG_FILE,
  type Site,
  SITE_MACHINES,
  type SiteMachine,
  SUBNET_MEMBERS,
} from "./site.ts";

const AS_COLLEAGUE = ["--dir", "colleague"];
const ADDED_CONTROLLER: SiteMachine = { name: "c4", number: 14, role: "controller" };
const SAFE_FIELDS = { node: { sysctls: { "net.ipv4.tcp_fin_timeout": "45" } } };
const REFUSED_FIELDS = { network: { podCIDR: "10.200.0.0/16" } };

/** Returns what an operator types after reading the node's console. The first reply needs the right fingerprint. */
export async function readClaimReplies(node: ContainerNode): Promise<readonly PromptReply[]> {
  const [, code = "", fingerprint = ""] = await node.console.expect(CLAIM_LINE_PATTERN, FIRST_BOOT_TIMEOUT_MS);
  return [
    { prompt: new RegExp(`${RegExp.escape(fingerprint)}[^]*same fingerprint\\? \\[y/N\\] $`), keys: "y\n" },
    { prompt: /Claim code.*: $/, keys: `${code}\n` },
  ];
}

export async function expectOneCommandCreatesCluster(site: Site): Promise<void> {
  const nodes = await Promise.all(SITE_MACHINES.map(({ name, number }) => site.boot(name, number)));
  const claims = (await Promise.all(nodes.map(readClaimReplies))).flat();
  site.writeFile(SITE_MACHINES);
  const { operator } = site.lab;
  const file = readFileSync(join(operator.directory, CLUSTER_FILE), "utf8");
  const run = await runCctlOnTerminal(operator, CLUSTER_APPLY, [...claims, { prompt: /\[y\/N\] $/, keys: "y\n" }]);
  expect(run).toMatchObject({ exitCode: 0, unused: [] });
  await expectNothingPending(site, SITE_MACHINES);
  expect(readFileSync(join(operator.directory, CLUSTER_FILE), "utf8")).toBe(file);
  const secrets = await site.node("c2").shell.must("cd /etc/corium/secrets; for file in *; do cat $file; echo; done");
  for (const secret of secrets.split("\n").filter(Boolean)) expect(run.output).not.toContain(secret);
}

export async function expectKubeconfigWorks(site: Site): Promise<void> {
  expect(statSync(join(site.lab.operator.directory, KUBECONFIG_FILE)).mode & 0o777).toBe(0o600);
  await expectOneCluster(site, SITE_MACHINES);
}

export async function expectSecondRunChangesNothing(site: Site): Promise<void> {
  await expectApplyChangesNothing(site);
}

export async function expectStatusListsFile({ lab }: Site): Promise<void> {
  const output = await eventually("every node to be healthy", () => lab.operator.must(["status", "-f", CLUSTER_FILE]));
  for (const { name } of SITE_MACHINES)
    expect(output).toMatch(new RegExp(`^node +${name}, .*in-service(?:, healthy, .*)?$`, "m"));
  // Controllers and workers read the cluster's CA from different files.
  const ids = output.match(/\(ID [0-9a-f]{8}\)/g) ?? [];
  expect([ids.length, new Set(ids).size]).toEqual([SITE_MACHINES.length, 1]);
}

/** The last machine refuses, because the pod network is fixed at the first boot. The other machines would accept their part. */
export async function expectOneRefusalChangesNothing(site: Site): Promise<void> {
  const before = await snapshotNodes(site);
  const machines = SITE_MACHINES.map((machine) =>
    machine.name === "w2" ? { ...machine, document: REFUSED_FIELDS } : machine,
  );
  site.writeFile(machines, { all: SAFE_FIELDS });
  const { exitCode, output } = await startCctl(site.lab.operator, [...CLUSTER_APPLY, "--yes"]).finished;
  expect(exitCode).toBe(1);
  expect(output).toMatch(/w2[^]*network\.podCIDR/);
  expect(await snapshotNodes(site)).toEqual(before);

  site.writeFile(SITE_MACHINES, { all: SAFE_FIELDS });
  expect(await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--dry-run"])).toContain("sysctls");
  expect(await snapshotNodes(site)).toEqual(before);
}

export async function expectRemovedMachineLeftAlone(site: Site): Promise<void> {
  site.writeFile(SITE_MACHINES.filter(({ name }) => name !== "w2"));
  expect(await expectApplyChangesNothing(site)).toContain("--remove w2");
  await expectOneCluster(site, SITE_MACHINES);
}

export async function expectShutdownAndRestart(site: Site): Promise<void> {
  site.writeFile(SITE_MACHINES);
  await runCctlOrThrow(site.lab.operator, ["cluster", "shutdown", "-f", CLUSTER_FILE, "--yes"]);
  const nodes = [...site.nodes.values()];
  const limitMs = FIRST_BOOT_TIMEOUT_MS / 2;
  await until("every machine to be off", async () => nodes.every((node) => node.launcherPid() === undefined), {
    limitMs,
  });
  await Promise.all(nodes.map((node) => node.start()));
  await expectOneCluster(site, SITE_MACHINES);
  await eventually("every node to be healthy", () => site.lab.operator.must(["status", "-f", CLUSTER_FILE]));
  expect(await site.node("c1").kubectl(["get", "nodes"])).not.toContain("SchedulingDisabled");
  await expectNothingPending(site, SITE_MACHINES);
}

export async function expectColleagueSeesNoChange(site: Site): Promise<void> {
  const { operator } = site.lab;
  await operator.must(["pki", "issue", "--name", "bob", "--role", "admin", "--to", "colleague"]);
  expect(existsSync(join(operator.directory, "colleague/clusters"))).toBe(false);
  await expectApplyChangesNothing(site, AS_COLLEAGUE);
}

/** The new machine is a controller, so the colleague's cctl has to recover the VRRP password from the cluster. */
export async function expectColleagueAddsController(site: Site): Promise<void> {
  const added = ADDED_CONTROLLER;
  site.writeFile(SITE_MACHINES, SUBNET_MEMBERS);
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
  const before = await snapshotNodes(site);
  const names = [...site.nodes.keys()];
  const node = await site.boot(added.name, added.number);
  const [, code = "", fingerprint = ""] = await node.console.expect(CLAIM_LINE_PATTERN, FIRST_BOOT_TIMEOUT_MS);
  const { operator } = site.lab;
  await operator.must(["enroll", node.address, "--code", code, "--fingerprint", fingerprint, ...AS_COLLEAGUE]);
  site.writeFile([...SITE_MACHINES, added], SUBNET_MEMBERS);
  await runCctlOrThrow(operator, [...CLUSTER_APPLY, "--yes", ...AS_COLLEAGUE]);
  await expectOneCluster(site, [...SITE_MACHINES, added]);
  const readPassword = ({ shell }: ContainerNode): Promise<string> => shell.must("grep authPass /etc/k0s/k0s.yaml");
  expect(await readPassword(node)).toBe(await readPassword(site.node("c1")));
  expect(await snapshotNodes(site, names)).toEqual(before);
}

export async function expectDeadWorkerReplaced(site: Site): Promise<void> {
  const { operator } = site.lab;
  const spare: SiteMachine = { name: "w3", number: 23, role: "worker" };
  const machines = [...SITE_MACHINES.filter(({ name }) => name !== "w2"), ADDED_CONTROLLER, spare];
  await site.node("w2").cut();
  await site.bootAndClaim([spare]);
  site.writeFile(machines, SUBNET_MEMBERS);
  await operator.must(["cluster", "render", "-f", CLUSTER_FILE, "--out", "documents"]);
  const replace = ["cluster", "replace", "w2", site.node("w3").address, "-f", "documents/w3.yaml"];
  const viaC1 = ["--via", site.node("c1").address];
  await eventually("the removal of w2 to be allowed", () => operator.must([...replace, ...viaC1, "--dry-run"]));
  await runCctlOrThrow(operator, [...replace, ...viaC1, "--yes"]);
  await expectOneCluster(site, machines);
}
