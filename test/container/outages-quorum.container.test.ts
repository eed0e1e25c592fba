// budget: 5400 s
/**
 * Makes a real k0s lose its quorum, and follows the hints of `cctl status` until the cluster takes writes again. Each
 * group has a cluster of its own; select one with `bun test -t TITLE`.
 */
import { describeRealLife } from "./cluster-life/describe-life.ts";
import { expectThreeControllersForm, expectTwoControllersForm } from "./outages/clusters.ts";
import * as recover from "./outages/recover.ts";

describeRealLife("three controllers that lose quorum", (step) => {
  step("form a cluster", expectThreeControllersForm);
  step("recover when two are destroyed", recover.expectDestroyedControllersRecovered);
  step("become three again with new machines", recover.expectThreeControllersAgain);
  step("fence the old majority when a partition heals", recover.expectHealedPartitionFenced);
  step("become three again with the fenced machines", recover.expectThreeControllersAgain);
});

describeRealLife("two controllers", (step) => {
  step("form a cluster", expectTwoControllersForm);
  step("fail over to one, and become two again", recover.expectFailoverAndReturn);
});
