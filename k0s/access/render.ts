/** Names the entries of a kubeconfig after its site. k0s uses the same names everywhere, so kubectl cannot merge its files. */
import { isSeq, parseDocument } from "yaml";
import { computeClusterId, formatUniqueClusterName } from "../../lib/archive/cluster-id.ts";
import { GRANT_SUBJECT_PREFIX } from "./model.ts";

/**
 * Adds a current context such as `shop-3f2a9c1e`, and keeps the original one for scripts that name it. Only a kubeconfig
 * with one cluster, context and user is changed, so cctl can do this for an older node without asking for its release.
 */
export function withSiteNames(kubeconfig: string, clusterName: string): string {
  const document = parseDocument(kubeconfig);
  const lists = ["clusters", "contexts", "users"].map((key) => document.get(key));
  if (document.errors.length > 0 || !lists.every((list) => isSeq(list) && list.items.length === 1)) return kubeconfig;
  const authority = document.getIn(["clusters", 0, "cluster", "certificate-authority-data"]);
  const subject = document.getIn(["users", 0, "name"]);
  if (typeof authority !== "string" || typeof subject !== "string") return kubeconfig;
  const site = formatUniqueClusterName(clusterName, computeClusterId(Buffer.from(authority, "base64").toString()));
  // The subject of a grant is already unique.
  const user = subject.startsWith(GRANT_SUBJECT_PREFIX) ? subject : `${subject}@${site}`;
  document.setIn(["clusters", 0, "name"], site);
  document.setIn(["users", 0, "name"], user);
  document.setIn(["contexts", 0, "context"], { cluster: site, user });
  document.addIn(["contexts"], { name: site, context: { cluster: site, user } });
  document.set("current-context", site);
  return document.toString({ lineWidth: 0 });
}
