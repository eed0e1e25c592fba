/** Keeps kubeconfig grants in memory. The real store is tested in test/kubernetes. */
import type { GrantRecord, GrantStore, NewGrant } from "../../k0s/access/model.ts";
import { replaceKubeconfigServer } from "../../k0s/access/server.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";

export interface FakeGrants {
  records: readonly GrantRecord[];
  failing?: "everything" | "writes" | undefined;
}

const DOWN = fail("kubernetes", "the Kubernetes API is not responding");

export const fakeGrantStore = (
  grants: FakeGrants,
  kubeconfigOf: (grant: NewGrant) => string | Promise<string>,
): GrantStore => ({
  readAuthority: async () => ok("eA=="),
  list: async () => (grants.failing === "everything" ? DOWN : ok(grants.records)),
  async issue(grant, server) {
    if (grants.failing !== undefined) return DOWN;
    grants.records = [...grants.records, grant];
    const issued = replaceKubeconfigServer(new Secret("kubeconfig", await kubeconfigOf(grant)), () => new URL(server));
    return issued.ok ? ok(issued.value.kubeconfig) : issued;
  },
  async remove(removed) {
    if (grants.failing !== undefined && removed.length > 0) return DOWN;
    grants.records = grants.records.filter((grant) => !removed.includes(grant));
    return ok(undefined);
  },
});
