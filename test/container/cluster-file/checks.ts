/** Inspects a site's cluster without `cluster apply`, through Kubernetes, etcd and each node's own records. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import type { OperationsAnswer } from "../../../api/wire.ts";
import { parseNodeReadiness } from "../../../k0s/membership/parse.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { isOperationFinished, type Operation } from "../../../api/records.ts";
import { listEtcdMembers } from "../ha-cluster/fleet.ts";
import { eventually } from "../harness/eventually.ts";
import { runCctlOrThrow } from "./run.ts";
import { CLUSTER_APPLY, getVirtualIp, KUBECONFIG_FILE, type Site, type SiteMachine } from "./site.ts";

interface Kubeconfig {
  readonly clusters: readonly [{ readonly cluster: Readonly<Record<string, string>> }];
  readonly users: readonly [{ readonly user: Readonly<Record<string, string>> }];
}

/** Writes the credentials of the kubeconfig that cctl wrote to files, and returns curl's options for them. */
export function writeTlsFiles({ lab }: Site): readonly string[] {
  const { directory } = lab.operator;
  const { clusters, users } = parse(readFileSync(join(directory, KUBECONFIG_FILE), "utf8")) as Kubeconfig;
  const fields = { ...clusters[0].cluster, ...users[0].user };
  expect(fields["server"]).toBe(`https://${getVirtualIp(lab)}:6443`);
  const names = { cacert: "certificate-authority", cert: "client-certificate", key: "client-key" };
  return Object.entries(names).flatMap(([option, name]) => {
    const path = join(directory, `client.${option}`);
    writeFileSync(path, Buffer.from(fields[`${name}-data`] ?? "", "base64"), { mode: 0o600 });
    return [`--${option}`, path];
  });
}

/** Connects as kubectl would with the kubeconfig that cctl wrote. The simulator's kubectl ignores `--kubeconfig`. */
export function openKubeconfig(site: Site): (path: string) => Promise<Response> {
  const curl = ["curl", "-sS", "--noproxy", "*", "--max-time", "5", "-w", "%{http_code}", ...writeTlsFiles(site)];
  const server = `https://${getVirtualIp(site.lab)}:6443`;
  return async (path) => {
    const output = await runProgramOrThrow([...site.lab.network.enter, ...curl, `${server}${path}`]);
    return new Response(output.slice(0, -3), { status: Number(output.slice(-3)) });
  };
}

export async function listOperations({ lab }: Site, name: string): Promise<readonly Operation[]> {
  return (JSON.parse(await lab.operator.must(["operations", name, "--output", "json"])) as OperationsAnswer).operations;
}

/** Expects that the machines, and no others, form one cluster, and that every kubelet is Ready in its current boot. */
export async function expectOneCluster(site: Site, machines: readonly SiteMachine[]): Promise<void> {
  const get = openKubeconfig(site);
  const kubelets = machines.filter(({ role }) => role !== "controller").map(({ name }) => name);
  for (const name of kubelets) {
    const bootId = await site.node(name).shell.must("cat /proc/sys/kernel/random/boot_id");
    await eventually(`${name} to be Ready`, async () => {
      const response = await get(`/api/v1/nodes/${name}`);
      const { isReady, why } = parseNodeReadiness(response.status, await response.text(), bootId);
      if (isReady !== true) throw new Error(why);
      return true;
    });
  }
  const { items } = (await (await get("/api/v1/nodes")).json()) as { items: { metadata: { name: string } }[] };
  expect(items.map(({ metadata }) => metadata.name).toSorted()).toEqual(kubelets.toSorted());

  const controllers = machines.filter(({ role }) => role !== "worker").map(({ name }) => site.node(name));
  const members = Object.fromEntries(controllers.map(({ name, address }) => [name, `https://${address}:2380`]));
  for (const controller of controllers)
    expect(await eventually(`etcd on ${controller.name}`, () => listEtcdMembers(controller))).toEqual(members);
  // Controllers with different VRRP passwords would each take the address.
  await eventually("exactly one controller to hold the virtual IP", async () => {
    const addresses = await Promise.all(controllers.map(({ shell }) => shell.must("ip -o address show dev host0")));
    return addresses.filter((text) => text.includes(` ${getVirtualIp(site.lab)}/`)).length === 1;
  });
}

/** Expects that every machine is in service with the document that it was given, and that nothing is pending. */
export async function expectNothingPending(site: Site, machines: readonly SiteMachine[]): Promise<void> {
  for (const { name, role } of machines) {
    expect(await site.lab.operator.status(name)).toMatchObject({
      hostname: name,
      role,
      phase: "in-service",
      config: { state: "in-sync" },
    });
    expect((await listOperations(site, name)).filter(({ phase }) => !isOperationFinished(phase))).toEqual([]);
  }
}

const FINGERPRINT_SCRIPT = `find /etc/corium /etc/k0s -type f -exec stat -c '%n %i %y' {} + | sort
systemctl show --property=InvocationID k0scontroller k0sworker`;

/** Returns a record that differs once a node has started an operation, rewritten a file or secret, or restarted k0s. */
export async function snapshotNodes(site: Site, names = [...site.nodes.keys()]): Promise<object> {
  const snapshot = async (name: string) => ({
    name,
    operations: (await listOperations(site, name)).map(({ id, kind }) => `${kind} ${id}`),
    files: await site.node(name).shell.must(FINGERPRINT_SCRIPT),
  });
  return await Promise.all(names.map(snapshot));
}

/** Runs `cluster apply` without `--yes` and without a terminal, so that it fails if it wants to ask anything. */
export async function expectApplyChangesNothing(site: Site, flags: readonly string[] = []): Promise<string> {
  const before = await snapshotNodes(site);
  const output = await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, ...flags]);
  expect(output).toMatch(/no change/i);
  expect(await snapshotNodes(site)).toEqual(before);
  return output;
}
