// budget: 1800 s
/**
 * Tests `cctl cluster apply` and the other commands that take a cluster file. Each group has its own machines, and
 * each test of a group continues from the previous one.
 */
import { expectHandBuiltClusterAdopted } from "./cluster-file/adoption.ts";
import { describeSite } from "./cluster-file/describe-site.ts";
import * as life from "./cluster-file/life-cycle.ts";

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

describeSite("a cluster that was built by hand", {
  "is adopted without a change": expectHandBuiltClusterAdopted,
});
