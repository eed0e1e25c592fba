// budget: 5400 s
// needs: S3 server, sqlite3, setfattr
/**
 * Runs applications with volumes and add-ons on a real k0s, and brings their data back after the loss of a machine. Each
 * group has a cluster of its own; select one with `bun test -t TITLE`.
 */
import { NEEDS_TRAEFIK } from "../runner/needs.ts";
import { ADDON_SOURCE_STEPS, expectOneNodeExampleAnswers } from "./applications/addons.ts";
import * as copy from "./applications/copy.ts";
import * as host from "./applications/host.ts";
import { KEPT_VOLUME_STEPS } from "./applications/kept-volumes.ts";
import * as pause from "./applications/pause.ts";
import * as restore from "./applications/restore.ts";
import * as shop from "./applications/shop.ts";
import * as volumes from "./applications/volumes.ts";
import { expectWorkerProfileLoaded } from "./applications/worker-profile.ts";
import { describeRealLife, describeRealLifeNeeding } from "./cluster-life/describe-life.ts";
import { expectControllerAndWorkerForm, expectSingleNodeForms } from "./outages/clusters.ts";

const describeShop = describeRealLifeNeeding([...NEEDS_TRAEFIK, "S3 server"]);

describeShop("a shop on a single node", (step) => {
  step("responds after one command", shop.expectShopOpensOnSingleNode);
  step("comes back on a machine with another name, and keeps its files' attributes", (site) =>
    restore.expectAttributesKept(site, () => shop.expectShopRestored(site, "s2")),
  );
  step("comes back a second time", shop.expectShopRestored);
  step("comes back under its first name, despite a power loss", (site) =>
    restore.expectRestoreSurvivesPowerLoss(site, "s1"),
  );
  step("comes back a fourth time", shop.expectShopRestored);
  step("comes back a fifth time", shop.expectShopRestored);
  step("gets one claim back from a chosen snapshot", restore.expectClaimRestoredAlone);
});

describeShop("a shop on a worker", (step) => {
  step("responds after one command", shop.expectShopOpensOnWorker);
  step("writes nothing during a pause", pause.expectPauseStopsWrites);
  step("resumes when the backup is killed", pause.expectPodsResumeAfterKill);
  step("fails a pause during which another container writes", pause.expectShortLivedWriterFailsPause);
  step("comes back when the worker is replaced", shop.expectShopWorkerReplaced);
  step("is copied by the scheduled backup", copy.expectScheduledCopyVerified);
  step("gets no good copy from an interrupted backup", copy.expectInterruptedCopiesDiscarded);
});

describeShop("a shop on one of two controllers", (step) => {
  step("responds after one command", shop.expectShopOpensOnController);
  step("comes back when that controller is replaced", shop.expectShopControllerReplaced);
});

describeRealLife("a cluster with the standard kubelet directory", (step) => {
  step("forms", host.expectStandardDirectoryClusterForms);
  step("admits only a worker that uses it too", host.expectOnlyAgreeingWorkerJoins);
  step("keeps the kubelet's data there", host.expectStandardDirectoryUsed);
  step("empties it in a reset", host.expectResetEmptiesStandardDirectory);
});

describeRealLife("an add-on whose claims change", (step) => {
  for (const [title, run] of KEPT_VOLUME_STEPS) step(title, run);
});

describeRealLife("a single node that gets volumes in service", (step) => {
  step("forms", expectSingleNodeForms);
  step("binds a claim that was pending", volumes.expectPendingClaimBindsInService);
  step("brings a deleted claim back", volumes.expectDeletedClaimBroughtBack);
  step("keeps the path while it has data", volumes.expectPathKeptWhileDataExists);
  step("starts no pod without its data", volumes.expectPodWaitsForMissingDisk);
  step("drops the class after the last claim", volumes.expectBlockRemovedAfterLastClaim);
  step("stores volumes in another path", volumes.expectVolumesInAnotherPath);
  step("keeps the data in a reset", volumes.expectResetKeepsData);
});

describeRealLife("a worker that gets volumes in service", (step) => {
  step("joins a controller", expectControllerAndWorkerForm);
  step("binds a claim that was pending", volumes.expectPendingClaimBindsInService);
  step("names the claim in the plan to remove its machine", volumes.expectRemovalPlansNameClaim);
});

describeRealLife("add-ons", (step) => {
  for (const [title, run, needs] of ADDON_SOURCE_STEPS) step(title, run, needs);
});

describeRealLife("a worker profile", (step) => {
  step("is loaded by every kubelet when the apply ends", expectWorkerProfileLoaded);
});

describeRealLifeNeeding(NEEDS_TRAEFIK)("the example with one node", (step) => {
  step("serves a page that survives a restart of its pod", expectOneNodeExampleAnswers);
});
