/** Converts between a grant and its ClusterRoleBinding. Other releases read these too, so fields may only be added. */
import { z } from "zod";
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import { formatGrantSubject, type GrantRecord } from "./model.ts";

/** The key of both the label that selects the bindings and the annotation that describes each. */
export const GRANT_KEY = "corium/kubeconfig";
const NAME_PREFIX = "corium-kubeconfig-";
const RBAC_GROUP = "rbac.authorization.k8s.io";
const CLUSTER_ROLES = { admin: "cluster-admin", view: "view" } as const;

const annotationSchema = z.object({
  user: z.string(),
  issuedBy: z.string(),
  expiresAt: z.string(),
  certificates: z.array(z.object({ issuer: z.string(), serial: z.string() })),
});

export const formatBindingName = ({ id }: GrantRecord): string => `${NAME_PREFIX}${id}`;

export function buildGrantBinding(grant: GrantRecord): object {
  const { user, issuedBy, expiresAt, certificates } = grant;
  return {
    apiVersion: `${RBAC_GROUP}/v1`,
    kind: "ClusterRoleBinding",
    metadata: {
      name: formatBindingName(grant),
      labels: { [GRANT_KEY]: "true" },
      annotations: { [GRANT_KEY]: JSON.stringify({ user, issuedBy, expiresAt, certificates }) },
    },
    roleRef: { apiGroup: RBAC_GROUP, kind: "ClusterRole", name: CLUSTER_ROLES[grant.role] },
    subjects: [{ apiGroup: RBAC_GROUP, kind: "User", name: formatGrantSubject(grant) }],
  };
}

/** A binding with a damaged annotation still gives access, so it is returned too and can be revoked by its ID. */
export function parseGrantBinding(binding: unknown): GrantRecord | undefined {
  const name = getValueAtPath(binding, ["metadata", "name"]);
  if (typeof name !== "string" || !name.startsWith(NAME_PREFIX)) return undefined;
  const annotation = parseJson(String(getValueAtPath(binding, ["metadata", "annotations", GRANT_KEY])));
  return {
    id: name.slice(NAME_PREFIX.length),
    role: getValueAtPath(binding, ["roleRef", "name"]) === CLUSTER_ROLES.view ? "view" : "admin",
    ...(annotationSchema.safeParse(annotation).data ?? { user: "?", issuedBy: "?", certificates: [] }),
  };
}
