// budget: 5400 s
/**
 * Causes each outage on a single node with a real k0s, and follows the hints of `cctl status` until it takes writes
 * again. Each group has a node of its own; select one with `bun test -t TITLE`.
 */
import { describeRealLife } from "./cluster-life/describe-life.ts";
import * as access from "./outages/access.ts";
import * as certificates from "./outages/certs.ts";
import { expectSingleEtcdNodeForms, expectSingleNodeForms } from "./outages/clusters.ts";
import * as datastore from "./outages/datastore.ts";
import * as space from "./outages/space.ts";

describeRealLife("a single node with SQLite", (step) => {
  step("forms", expectSingleNodeForms);
  step("reports the size of its datastore", datastore.expectSqliteSizeReported);
  step("refuses a revoked kubeconfig", access.expectRevokedKubeconfigRefused);
  step("revokes an operator while Kubernetes is down", access.expectOperatorRevokedWhileKubernetesIsDown);
  step("keeps kubeconfigs revoked through a colleague's restore", access.expectRevocationsSurviveRestore);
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
