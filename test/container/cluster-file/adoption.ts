/** Test case: a file describes a cluster that was built node by node. */
import { FIRST_BOOT_TIMEOUT_MS, bootContainerCluster } from "../../../sandbox/container/cluster.ts";
import { until } from "../../../sandbox/until.ts";
import { expectApplyChangesNothing, expectOneCluster } from "./checks.ts";
import { type Site, SITE_CONTROLLERS, SITE_WORKERS } from "./site.ts";

/** The documents of these nodes hold their join tokens and the VRRP password, and the file holds neither. */
export async function expectHandBuiltClusterAdopted(site: Site): Promise<void> {
  const machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
  await bootContainerCluster(site.lab, machines, { boot: site.boot });
  // k0s writes files of its own in /etc/k0s until it has started the kubelet.
  for (const { name } of machines) {
    const isRegistered = () =>
      site
        .node("c1")
        .kubectl(["get", "node", name])
        .then(Boolean, () => false);
    await until(`${name} to register its Node`, isRegistered, { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 2_000 });
  }
  // The controller that created the cluster does not have to be the first one in the file.
  site.writeFile(machines.toReversed(), { all: { api: { enabled: true } } });
  await expectApplyChangesNothing(site);
  await expectOneCluster(site, machines);
}
