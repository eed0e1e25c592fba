/** Requests the kubeconfig that the flags of `cctl kubeconfig` describe, and says which kind it is. */
import {
  type IssueKubeconfigBody,
  KUBECONFIG_USER_PATTERN,
  MAX_KUBECONFIG_LIFETIME_SECONDS,
  MIN_KUBECONFIG_LIFETIME_SECONDS,
} from "../../api/kubeconfigs.ts";
import type { QueryString } from "../../api/requests.ts";
import type { KubeconfigAnswer } from "../../api/wire.ts";
import { parseDuration } from "../../config/values/duration.ts";
import { withSiteNames } from "../../k0s/access/render.ts";
import { formatRehearsalName } from "../../lib/archive/cluster-id.ts";
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import { findTunnelInUse, buildTunnelKubeconfig } from "../nodes/tunnel.ts";
import { EMERGENCY_KEY, describeGrant } from "../output/kubeconfig-grants.ts";
import { readCertificateLedger, readOwnCertificateEntry } from "../store/revocation-ledger.ts";

type GrantOptions = Pick<IssueKubeconfigBody, "user" | "role" | "lifetimeSeconds">;
type KubeconfigResult = Result<ApiResponse<KubeconfigAnswer>, AppError>;

/** The newest certificates suffice, because `pki revoke NAME` revokes them all. */
const MAX_USER_CERTIFICATES = 20;

/** Returns undefined if the flags ask for the emergency key. */
export async function parseGrantOptions(
  { store }: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<GrantOptions | undefined, AppError>> {
  if (flags.has("emergency")) {
    const other = ["user", "role", "lifetime"].find((name) => flags.has(name));
    return other === undefined ? ok(undefined) : fail("usage", `--emergency cannot be combined with --${other}`);
  }
  const [user, role = "admin", lifetime = "365d"] = [flags.get("user"), flags.get("role"), flags.get("lifetime")];
  if (user !== undefined && !KUBECONFIG_USER_PATTERN.test(user))
    return fail("usage", `invalid user '${user}': expected 1 to 64 letters, digits, spaces, '_', '.', '@' or '-'`);
  if (role !== "admin" && role !== "view") return fail("usage", `invalid role '${role}': expected admin or view`);
  const days = /^(\d+)d$/.exec(lifetime)?.[1];
  const lifetimeSeconds = days === undefined ? (parseDuration(lifetime) ?? 0) / 1000 : Number(days) * 86_400;
  if (lifetimeSeconds < MIN_KUBECONFIG_LIFETIME_SECONDS || lifetimeSeconds > MAX_KUBECONFIG_LIFETIME_SECONDS)
    return fail("usage", `invalid lifetime '${lifetime}': expected a duration from 1m to 365d, such as 8h or 90d`);
  if (user === undefined) return ok({ role, lifetimeSeconds });
  if (!flags.has("role")) {
    const own = await readOwnCertificateEntry(store);
    if (!own.ok) return own;
    if (own.value.name?.toLowerCase() !== user.toLowerCase())
      return fail("usage", `a kubeconfig for somebody else needs --role`, {
        hint: `pass --role view to let ${user} read, or --role admin to give full control`,
      });
  }
  return ok({ user, role, lifetimeSeconds });
}

/** Without a server, a kubeconfig that is requested through the node's tunnel uses that tunnel too. */
export async function requestKubeconfig(
  context: CctlContext,
  client: NodeClient,
  grant: GrantOptions | undefined,
  server: string | undefined,
): Promise<KubeconfigResult> {
  const response = await (grant
    ? issueGrant(context, client, grant, server)
    : fetchEmergencyKey(context, client, server));
  if (!response.ok) return response;
  const status = await client.get("/v1/node");
  if (!status.ok) return response;
  const [node, answer] = [status.value.json, response.value.json];
  const clusterName = node.rehearsal ? formatRehearsalName(node.rehearsal.cluster) : node.cluster;
  const named = clusterName ? { ...answer, kubeconfig: withSiteNames(answer.kubeconfig, clusterName) } : answer;
  const host = server === undefined ? findTunnelInUse(node, client.pin.address) : undefined;
  const json = host === undefined ? named : buildTunnelKubeconfig(named, host);
  return ok({ ...response.value, json, body: JSON.stringify(json) });
}

async function fetchEmergencyKey(
  { io }: CctlContext,
  client: NodeClient,
  server: string | undefined,
): Promise<KubeconfigResult> {
  const query: QueryString = server === undefined ? "" : `?server=${encodeURIComponent(server)}`;
  const response = await client.get(`/v1/kubeconfig${query}`);
  if (response.ok) io.err(`cctl: note: this is ${EMERGENCY_KEY}; delete it after use\n`);
  return response;
}

async function issueGrant(
  { io, store }: CctlContext,
  client: NodeClient,
  grant: GrantOptions,
  server: string | undefined,
): Promise<KubeconfigResult> {
  const ledger = await readCertificateLedger(store);
  if (!ledger.ok) return ledger;
  const certificates = ledger.value.certificates
    .filter(
      ({ name, revoked }) =>
        name !== undefined && name.toLowerCase() === grant.user?.toLowerCase() && revoked === undefined,
    )
    .slice(-MAX_USER_CERTIFICATES)
    .map(({ issuer, serial }) => ({ issuer, serial }));
  const issued = await client.post("/v1/kubeconfigs", {
    ...grant,
    certificates,
    ...(server !== undefined && { server }),
  });
  if (issued.ok) io.err(`${describeGrant(issued.value.json.grant)}\n`);
  if (issued.ok) return issued;
  const fallback = `\`cctl kubeconfig ${client.name} --emergency\` gets ${EMERGENCY_KEY}`;
  if (!hasErrorCode(issued.error, "kubernetes", "kubeconfig")) return issued;
  return fail(issued.error.code, "failed to issue a revocable kubeconfig", {
    cause: issued.error,
    hint: `if you need one to repair the cluster, ${fallback}`,
  });
}
