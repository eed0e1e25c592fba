/** Test case: a file describes a cluster that was built node by node. */
import { bootContainerCluster } from "../../../sandbox/container/cluster.ts";
import { expectApplyChangesNothing, expectOneCluster } from "./checks.ts";
import { type Site, SITE_CONTROLLERS, SITE_WORKERS } from "./site.ts";

/** The documents of these nodes hold their join tokens and the VRRP password, and the file holds neither. */
export async function expectHandBuiltClusterAdopted(site: Site): Promise<void> {
  const machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
  await bootContainerCluster(site.lab, machines, { boot: site.boot });
  // The controller that created the cluster does not have to be the first one in the file.
  site.writeFile(machines.toReversed(), { all: { api: { enabled: true } } });
  await expectApplyChangesNothing(site);
  await expectOneCluster(site, machines);
}
