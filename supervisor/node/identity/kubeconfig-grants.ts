/**
 * Ties the cluster's kubeconfig grants to this node's revocations of operators and of grants. Those revocations are the only
 * record of what is left to do, so neither a power loss nor a restore of the cluster can lose the work.
 */
import type { KubeconfigGrant, OperatorKubeconfigsReport } from "../../../api/kubeconfigs.ts";
import { toKubeconfigEntry } from "../../../api/revoked-keys.ts";
import { formatGrantSubject, type GrantRecord, type GrantStore } from "../../../k0s/access/model.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { recordWatcherEvents, type WatcherDependencies } from "../watch/watch-loop.ts";

type GrantDependencies = Pick<WatcherDependencies<"claim">, "host" | "state">;

const isRevoked = ({ state }: GrantDependencies, { id, certificates }: GrantRecord): boolean =>
  [toKubeconfigEntry(id), ...certificates].some(({ issuer, serial }) => state.claim.isRevoked(issuer, serial));

export function describeGrant(node: GrantDependencies, grant: GrantRecord): KubeconfigGrant {
  const { id, user, role, issuedBy, expiresAt } = grant;
  const isExpired = Date.parse(expiresAt ?? "") <= node.host.clock.nowMs();
  return {
    id,
    user,
    subject: formatGrantSubject(grant),
    role,
    issuedBy,
    ...(expiresAt !== undefined && { expiresAt }),
    state: isExpired ? "expired" : isRevoked(node, grant) ? "revoking" : "valid",
  };
}

export const formatGrantNames = (grants: readonly Pick<GrantRecord, "id" | "user">[]): string =>
  grants.map(({ id, user }) => `${id} (${user})`).join(", ");

export async function removeGrantsOfRevokedOperators(
  node: GrantDependencies,
  store: GrantStore,
): Promise<OperatorKubeconfigsReport> {
  const describe = (grants: readonly GrantRecord[]): KubeconfigGrant[] => grants.map((one) => describeGrant(node, one));
  const listed = await store.list();
  if (!listed.ok) return { revoked: [], remaining: [], problem: formatErrorOnOneLine(listed.error) };
  const due = listed.value.filter((grant) => isRevoked(node, grant));
  const removed = await store.remove(due);
  if (!removed.ok)
    return { revoked: [], remaining: describe(listed.value), problem: formatErrorOnOneLine(removed.error) };
  if (due.length > 0) {
    const message = `removed the grants of revoked kubeconfigs: ${formatGrantNames(due)}`;
    recordWatcherEvents(node, { kind: "kubeconfig-revoked", severity: "info", message });
  }
  return {
    revoked: due.map((grant) => describeRemovedGrant(node, grant)),
    remaining: describe(listed.value.filter((grant) => !due.includes(grant))),
  };
}

export const describeRemovedGrant = (node: GrantDependencies, grant: GrantRecord): KubeconfigGrant => ({
  ...describeGrant(node, grant),
  state: "revoked",
});
