// budget: 5400 s
/**
 * Causes each outage on three controllers with a real k0s, and follows the hints of `cctl status` until they take writes
 * again. Each group has a cluster of its own; select one with `bun test -t TITLE`.
 */
import { describeRealLife } from "./cluster-life/describe-life.ts";
import * as access from "./outages/access.ts";
import * as certificates from "./outages/certs.ts";
import { expectThreeControllersForm } from "./outages/clusters.ts";
import * as datastore from "./outages/datastore.ts";
import * as space from "./outages/space.ts";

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
