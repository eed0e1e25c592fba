// budget: 2400 s
/**
 * Tests `cctl cluster apply` and the other commands that take a cluster file. Each group has its own machines, and
 * each test of a group continues from the previous one.
 */
import { afterAll, beforeAll, describe } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { createTestSequence } from "../support/sequence.ts";
import { expectHandBuiltClusterAdopted } from "./cluster-file/adoption.ts";
import * as kills from "./cluster-file/kills.ts";
import * as life from "./cluster-file/life-cycle.ts";
import { createSite, type Site } from "./cluster-file/site.ts";

function describeSite(title: string, steps: Readonly<Record<string, (site: Site) => Promise<void>>>): void {
  describe(title, () => {
    let site: Site;
    beforeAll(async () => {
      site = createSite(await createContainerTestLab());
    }, FIRST_BOOT_TIMEOUT_MS);
    afterAll(() => site.lab.close(), FIRST_BOOT_TIMEOUT_MS);
    const next = createTestSequence(FIRST_BOOT_TIMEOUT_MS);
    for (const [name, run] of Object.entries(steps)) next(name, () => run(site));
  });
}

describeSite("a cluster from one file", {
  "one command prompts for five console codes, asks once and creates the cluster": life.expectOneCommandCreatesCluster,
  "the kubeconfig reaches three controllers and two workers at the virtual IP": life.expectKubeconfigWorks,
  "a second run changes nothing": life.expectSecondRunChangesNothing,
  "status takes the file in place of a list of nodes": life.expectStatusListsFile,
  "a change that one machine refuses changes nothing on any machine": life.expectOneRefusalChangesNothing,
  "a machine that left the file is reported and left alone": life.expectRemovedMachineLeftAlone,
  "the cluster shuts down, and comes back when the machines are powered on": life.expectShutdownAndRestart,
  "a colleague with only the file and a certificate sees no change": life.expectColleagueSeesNoChange,
  "the colleague adds a controller, which gets the cluster's VRRP password": life.expectColleagueAddsController,
  "cluster replace puts a spare machine with a rendered document in a dead worker's place":
    life.expectDeadWorkerReplaced,
});

describeSite("when cctl is killed, the same command", {
  "finishes creating the cluster after 12 kills": kills.expectKilledBringUpFinishes,
  "finishes adding a worker after 3 kills": kills.expectWorkerAdded,
  "finishes adding an add-on after 5 kills": kills.expectAddonAdded,
});

describeSite("a cluster that was built by hand", {
  "is adopted without a change": expectHandBuiltClusterAdopted,
});
