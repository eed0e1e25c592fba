// budget: 3900 s
/**
 * Takes one cluster with the firewall on through its whole life, with nothing but edits to its file and
 * `cctl cluster apply`. Each test continues from the previous one.
 */
import { describeLife } from "./cluster-life/describe-life.ts";
import * as grow from "./cluster-life/grow.ts";
import { expectLabelsAndTaintsChanged } from "./cluster-life/labels.ts";
import * as membership from "./cluster-life/membership.ts";
import * as move from "./cluster-life/move.ts";
import * as single from "./cluster-life/single.ts";
import { expectVolumeKept, startPodWithVolume } from "./cluster-life/site.ts";

describeLife("a cluster that starts with one controller", (step, podStep) => {
  step("forms with two workers", membership.expectSmallClusterForms);
  podStep("runs a pod that writes to a volume", (site) => startPodWithVolume(site, "c1", "w1"));
  step("changes the labels and taints of Nodes in service", expectLabelsAndTaintsChanged);
  step("grows to three controllers with a virtual IP", grow.expectClusterGrows);
  step("keeps its workers without its first controller", grow.expectWorkersSurviveFirstController);
  step("changes without a worker that is off, which catches up later", membership.expectSkippedWorkerCatchesUp);
  step("moves a controller that came back at another address", move.expectStoppedControllerMoves);
  step("moves a running controller to a static address", move.expectRunningControllerMoves);
  step("moves and reboots the worker that has the volume", move.expectWorkerMovesAndReboots);
  step("replaces its dead first controller with new hardware", membership.expectDeadFirstControllerReplaced);
  step("turns a controller into a worker", membership.expectRoleChanged);
  step("removes a running worker and a dead one", membership.expectRunningAndDeadWorkerRemoved);
  podStep("still has the volume's data", (site) => expectVolumeKept(site, "c1"));
});

describeLife("a single node", (step, podStep) => {
  step("forms", single.expectSingleNodeForms);
  podStep("runs a pod that writes to a volume", (site) => startPodWithVolume(site, "s1", "s1"));
  step("gets a worker through the restore that cctl prints", single.expectPrintedCommandsAddWorker);
  podStep("still has the volume's data", (site) => expectVolumeKept(site, "s1"));
});
