/** Names the entries of a kubeconfig after its site. k0s uses the same names everywhere, so kubectl cannot merge its files. */
import { parseDocument, stringify } from "yaml";
import { z } from "zod";
import { computeClusterId, formatUniqueClusterName } from "../../lib/archive/cluster-id.ts";
import { GRANT_SUBJECT_PREFIX } from "./model.ts";

const K0S_CLUSTER_NAME = "local";

const entrySchema = z.looseObject({ name: z.string() });
const clusterSchema = entrySchema.extend({ cluster: z.looseObject({ "certificate-authority-data": z.string() }) });
const kubeconfigSchema = z.looseObject({
  clusters: z.tuple([clusterSchema], clusterSchema),
  contexts: z.tuple([entrySchema], entrySchema),
  users: z.tuple([entrySchema], entrySchema),
});
type Kubeconfig = z.output<typeof kubeconfigSchema>;

function parseKubeconfig(text: string): Kubeconfig | undefined {
  const document = parseDocument(text, { logLevel: "silent" });
  try {
    const parsed: unknown = document.errors.length === 0 ? document.toJS() : undefined;
    // zod's output would have the keys in another order.
    return kubeconfigSchema.safeParse(parsed).success ? (parsed as Kubeconfig) : undefined;
  } catch {
    // The library throws for an alias that has no anchor.
    return undefined;
  }
}

/**
 * Adds a cluster, a user and a current context such as `shop-3f2a9c1e`, and keeps k0s's entries for scripts that name
 * them. It also accepts a kubeconfig that has them already, and writes out its YAML aliases, which some clients do not read.
 */
export function withSiteNames(kubeconfig: string, clusterName: string): string {
  const config = parseKubeconfig(kubeconfig);
  if (config === undefined) return kubeconfig;
  const named = config.clusters.length === 1 && config.users.length === 1 ? addEntries(config, clusterName) : config;
  return stringify(named, { lineWidth: 0, aliasDuplicateObjects: false });
}

function addEntries(config: Kubeconfig, clusterName: string): object {
  const [[cluster], [context, siteContext], [user]] = [config.clusters, config.contexts, config.users];
  const authority = Buffer.from(cluster.cluster["certificate-authority-data"], "base64").toString();
  // Commit bd874e8a added the site's context, but renamed k0s's cluster and user.
  const site = siteContext?.name ?? formatUniqueClusterName(clusterName, computeClusterId(authority));
  const original = { cluster: siteContext ? K0S_CLUSTER_NAME : cluster.name, user: user.name.replace(`@${site}`, "") };
  // The subject of a grant is already unique.
  const siteUser = original.user.startsWith(GRANT_SUBJECT_PREFIX) ? original.user : `${original.user}@${site}`;
  return {
    ...config,
    clusters: [site, original.cluster].map((name) => ({ ...cluster, name })),
    contexts: [
      { name: context.name, context: original },
      { name: site, context: { cluster: site, user: siteUser } },
    ],
    "current-context": site,
    users: [...new Set([siteUser, original.user])].map((name) => ({ ...user, name })),
  };
}
