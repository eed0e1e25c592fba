// budget: 5400 s
/**
 * Causes each outage on a real k0s, and follows the hints of `cctl status` until the cluster takes writes again. Each
 * group has a cluster of its own; select one with `bun test -t TITLE`.
 */
import { describeRealLife } from "./cluster-life/describe-life.ts";
import * as access from "./outages/access.ts";
import * as certificates from "./outages/certs.ts";
import {
  expectSingleEtcdNodeForms,
  expectSingleNodeForms,
  expectThreeControllersForm,
  expectTwoControllersForm,
} from "./outages/clusters.ts";
import * as datastore from "./outages/datastore.ts";
import * as recover from "./outages/recover.ts";
import * as space from "./outages/space.ts";

describeRealLife("a single node with SQLite", (step) => {
  step("forms", expectSingleNodeForms);
  step("reports the size of its datastore", datastore.expectSqliteSizeReported);
  step("refuses a revoked kubeconfig", access.expectRevokedKubeconfigRefused);
  step("revokes an operator while Kubernetes is down", access.expectOperatorRevokedWhileKubernetesIsDown);
  step("lists the kubeconfigs that a restore brings back", access.expectRestoreListsKubeconfigs);
  step("names its expired certificates", certificates.expectExpiredCertificatesNamed);
  step("comes back after two years off", certificates.expectBackAfterTwoYearsOff);
  step("renews short-lived certificates twice", certificates.expectShortCertificatesRenewed);
  step("recovers from a full /var", space.expectFullVarEndsOnSingleNode);
});

describeRealLife("a single node with etcd", (step) => {
  step("forms", expectSingleEtcdNodeForms);
  step("recovers when its live data exceeds the quota", datastore.expectWayOnWhenLiveDataExceedsQuota);
  step("frees a full etcd", datastore.expectDefragFreesFullEtcd);
  step("restores a backup without its alarm", datastore.expectRestoreLeavesNoAlarm);
});

describeRealLife("three controllers with expiring or leaked credentials", (step) => {
  step("form a cluster", expectThreeControllersForm);
  step("refuse a revoked kubeconfig", access.expectRevokedKubeconfigRefused);
  step("name their expired certificates", certificates.expectExpiredCertificatesNamed);
  step("renew short-lived certificates twice", certificates.expectShortCertificatesRenewed);
  step("revoke an operator while Kubernetes is down", access.expectOperatorRevokedWhileKubernetesIsDown);
  step("come back after two years off", certificates.expectBackAfterTwoYearsOff);
});

describeRealLife("three controllers that run out of space", (step) => {
  step("form a cluster", expectThreeControllersForm);
  step("free a full etcd", datastore.expectDefragFreesFullEtcd);
  step("clear the alarm when the quota is raised", datastore.expectRaisedQuotaClearsAlarm);
  step("recover from a full /var", space.expectFullVarEndsOnOneController);
  step("restore a backup without its alarm", datastore.expectRestoreLeavesNoAlarm);
});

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
