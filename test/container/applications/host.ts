/** A cluster with the standard kubelet directory. These steps need a real k0s, and run in this order on an empty site. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { K0S_KUBELET_DIRECTORY } from "../../../config/kubernetes/kubelet-directory.ts";
import { FIRST_BOOT_TIMEOUT_MS, getContainerNodeFields } from "../../../sandbox/container/cluster.ts";
import { formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { type LifeSite, startPodWithVolume } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";

const CLUSTER = { name: "demo" };

export async function expectStandardDirectoryClusterForms(site: LifeSite): Promise<void> {
  site.file.machines = [{ name: "c1", number: 11, role: "controller+worker" }];
  // The worker joins by hand, so cctl does not add it to the members.
  const firewall = { members: [formatTestNetworkIp(21)] };
  site.file.blocks = { ...site.file.blocks, all: { cluster: CLUSTER, firewall } };
  await site.bootAndClaim([...site.file.machines, { name: "w1", number: 21, role: "worker" }]);
  expect(await site.apply()).toContain("in service, healthy, and match");
}

export async function expectOnlyAgreeingWorkerJoins(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  const token = (await operator.must(["join-token", "c1", "--role", "worker"])).trim();
  const apply = (cluster: object): Promise<{ readonly output: string }> => {
    const node = { name: "w1", ...getContainerNodeFields("worker") };
    writeFileSync(
      join(operator.directory, "w1.yaml"),
      JSON.stringify({ role: "worker", cluster, node, join: { token } }),
    );
    return startCctl(operator, ["apply", "w1", "--file", "w1.yaml", "--yes"]).finished;
  };
  await apply({ ...CLUSTER, kubeletDirectory: K0S_KUBELET_DIRECTORY });
  await eventually("the first boot to fail", async () =>
    (await operator.status("w1"))?.health.checks.some(({ name, ok }) => name === "bootstrap" && !ok),
  );
  expect(await operator.must(["events", "w1"])).toContain("cluster.kubeletDirectory");
  expect(await apply(CLUSTER)).toMatchObject({ exitCode: 0 });
  await operator.waitInService("w1", FIRST_BOOT_TIMEOUT_MS);
}

export async function expectStandardDirectoryUsed(site: LifeSite): Promise<void> {
  await startPodWithVolume(site, "c1", "w1");
  for (const name of ["c1", "w1"]) {
    const { shell } = site.node(name);
    await shell.must("test -d /var/lib/kubelet/plugins_registry && test ! -e /var/lib/k0s/kubelet");
    const mount = "$(findmnt -rno TARGET | grep -m1 ^/var/lib/kubelet/pods/)";
    expect(await shell.must(`systemctl show -P Before ${mount}`)).toContain("corium-pods.service");
    const certificates = (await site.lab.operator.status(name))?.certificates ?? [];
    expect(certificates.map(({ path }) => path)).toContain("/var/lib/kubelet/pki/kubelet-client-current.pem");
  }
}

export async function expectResetEmptiesStandardDirectory(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  await runCctlOrThrow(operator, ["reset", "w1", "--keep-claim", "--confirm", "w1"]);
  await eventually("w1 to reboot", async () => (await operator.status("w1"))?.bootstrapped === false);
  const { shell } = site.node("w1");
  expect(await shell.must("ls -A /var/lib/kubelet")).toBe("");
  expect(await shell.must("cat /var/shop/orders")).toContain("order 1001");
}
