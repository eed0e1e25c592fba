/**
 * Test cases for the backup units on a real systemd with each datastore: the k0s archive can be restored, and no
 * plaintext is left behind.
 */
import { expect, test } from "bun:test";
import { until } from "../../../sandbox/until.ts";
import { bootContainerCluster, FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { waitForKubernetesApi } from "../ha-cluster/fleet.ts";
import { eventually } from "../harness/eventually.ts";

const LIST_STAGED_FILES =
  "find /var/lib/k0s /var/corium /run/corium -maxdepth 2 -name '*-staging' -o -path '*/restore/*'";

const writeConfigMap = (node: ContainerNode, text: string): Promise<string> => {
  const metadata = { name: "stock", namespace: "default" };
  return node.kubectl(
    ["apply", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { text } }),
  );
};

/**
 * Starts a backup and returns once `k0s backup` has finished. A drop-in keeps the unit running, which holds the backup
 * at that point.
 */
async function beginBackup(lab: ContainerLab, node: ContainerNode): Promise<{ readonly ended: Promise<unknown> }> {
  const directory = "/run/systemd/system/corium-k0s-backup.service.d";
  const dropIn = "[Service]\\nExecStart=/usr/bin/sleep 600\\n";
  await node.shell.must(`mkdir -p ${directory}; printf '${dropIn}' >${directory}/slow.conf; systemctl daemon-reload`);
  const ended = lab.operator.cctl(["backup", node.name], FIRST_BOOT_TIMEOUT_MS);
  const isWaiting = async () =>
    (await node.shell.run("grep -qx sleep /proc/$(systemctl show -P MainPID corium-k0s-backup)/comm")).exitCode === 0;
  await until("k0s has run", isWaiting, { everyMs: 500 });
  expect(await node.shell.must("stat -c %a /var/lib/k0s/backup-staging")).toBe("700");
  return { ended };
}

async function expectBackupRestored(lab: ContainerLab, node: ContainerNode): Promise<void> {
  const { name } = node;
  // After a reboot, a node is in service before its API server responds.
  await waitForKubernetesApi(node);
  await writeConfigMap(node, "before");
  expect(await lab.operator.must(["backup", name, "--file", `${name}.age`], FIRST_BOOT_TIMEOUT_MS)).toContain(
    "is a valid backup",
  );
  expect(await node.shell.must(LIST_STAGED_FILES)).toBe("");
  await writeConfigMap(node, "after");
  await lab.operator.must(["restore", name, `${name}.age`, "--yes"], FIRST_BOOT_TIMEOUT_MS);
  expect(await node.kubectl(["get", "configmap", "stock", "-n", "default", "-o", "jsonpath={.data.text}"])).toBe(
    "before",
  );
  expect(await node.shell.must(LIST_STAGED_FILES)).toBe("");
}

export function registerSqliteBackupCase(lab: ContainerLab, node: ContainerNode): void {
  test("a backup of sqlite is restored, and leaves nothing staged", () => expectBackupRestored(lab, node));
}

/** No pod can run without a worker, and a restore excuses only the workloads that its backup lists as not running. */
const waitForSystemPodsCreated = (node: ContainerNode): Promise<boolean> =>
  eventually("k0s to create its pods", async () => {
    const pods = await node.kubectl(["get", "pods", "--namespace=kube-system"]);
    return ["coredns", "metrics-server"].every((name) => pods.includes(name));
  });

/** These cases boot a controller of their own, because the role `single` has no etcd. */
export function registerEtcdBackupCases(lab: ContainerLab): void {
  let node: ContainerNode;

  test("a backup of etcd is restored, and leaves nothing staged", async () => {
    [node] = (await bootContainerCluster(lab, [{ name: "etcd", number: 12, role: "controller" }])) as [ContainerNode];
    if (lab.k0s.isReal) await waitForSystemPodsCreated(node);
    await expectBackupRestored(lab, node);
  });

  test("the staged plaintext is removed after the daemon is killed", async () => {
    const { ended } = await beginBackup(lab, node);
    await node.shell.must("systemctl kill --signal=KILL corium-apid");
    await ended;
    await lab.operator.waitInService(node.name, FIRST_BOOT_TIMEOUT_MS);
    expect(await node.shell.must(LIST_STAGED_FILES)).toBe("");
  });

  test("the staged plaintext is removed after a power cut, also without the daemon", async () => {
    await beginBackup(lab, node);
    await node.shell.must("ln -s /dev/null /var/lib/corium/etc/systemd/system/corium-apid.service");
    await node.cut();
    await node.start();
    await until("nothing is staged", async () => (await node.shell.must(LIST_STAGED_FILES)) === "", { everyMs: 500 });
    expect(await node.shell.must("systemctl show -P LoadState corium-apid")).toBe("masked");
  });
}
