/**
 * Routes that issue cluster credentials. Each credential appears only in the response, and the audit log records who
 * received what.
 */
import { z } from "zod";
import { parseDuration } from "../../../config/values/duration.ts";
import { kubeletDirectoryOf } from "../../../config/kubernetes/kubelet-directory.ts";
import { parseJoinToken } from "../../../config/values/token.ts";
import {
  createK0sJoinToken,
  NOT_JOINABLE_ERROR_CODE,
  readAdminKubeconfig,
  readApiServerCertificate,
} from "../../../k0s/access/grant.ts";
import {
  formatApiServerUrl,
  urlHostWithoutBrackets,
  checkCertificateCoversHost,
  parseApiServerUrl,
  replaceKubeconfigServer,
} from "../../../k0s/access/server.ts";
import { withSiteNames } from "../../../k0s/access/render.ts";
import { addClusterSettingsToToken, replaceJoinTokenServer } from "../../../k0s/access/token.ts";
import { overlayNodeAddress, getVirtualIp } from "../../../k0s/addresses.ts";
import type { JoinTokenAnswer, KubeconfigAnswer } from "../../../api/wire.ts";
import { err, ok, type Result } from "../../../lib/core/result.ts";
import { type RunningControllerConfig, requireController } from "../controller.ts";
import { type ErrorResponse, jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";
import { readLastRestoreTimeMs } from "../../../state/restored.ts";

const MAX_TOKEN_LIFETIME_MS = 24 * 3_600_000;
const MIN_TOKEN_LIFETIME_MS = 60_000;
const DEFAULT_EXPIRY = "1h";

export const INVALID_SERVER_MESSAGE = "server must be host, host:port or https://host:port";

const tokenSchema = z.strictObject({
  role: z.enum(["worker", "controller"]),
  expiry: z
    .string()
    .optional()
    .meta({ description: `how long the token is valid: 1m to 24h (default ${DEFAULT_EXPIRY})` }),
});
type JoinTokenRequest = z.output<typeof tokenSchema>;

export const CLUSTER_CREDENTIAL_ROUTES: readonly Route[] = [
  {
    id: "getKubeconfig",
    method: "GET",
    path: "/v1/kubeconfig",
    role: "admin",
    summary: "Get the cluster's emergency admin kubeconfig, which cannot be revoked (controllers only)",
    query: [
      {
        name: "server",
        type: "string",
        description:
          "the API server address to put in the kubeconfig, as host or host:port (default: the cluster's endpoint)",
      },
    ],
    run: handleGetKubeconfig,
  },
  defineRouteWithBody({
    id: "createJoinToken",
    method: "POST",
    path: "/v1/join-token",
    role: "admin",
    summary: "Create a token for a node to join the cluster (controllers only)",
    schema: tokenSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleCreateJoinToken,
  }),
];

async function handleGetKubeconfig({
  services,
  query,
  requester,
}: RouteContext): Promise<RouteResult<"getKubeconfig">> {
  const { host, state } = services;
  const serverParam = query.get("server");
  const requestedServer = serverParam === null ? undefined : parseApiServerUrl(serverParam);
  if (serverParam !== null && requestedServer === undefined) {
    return problem(400, INVALID_SERVER_MESSAGE, { reason: "invalid-query" });
  }
  const response = await readEmergencyKubeconfig(services, requestedServer);
  if (!response.ok) return response.error;
  const atMs = host.clock.nowMs();
  state.audit.add({ atMs, requester, route: "GET /v1/kubeconfig", status: 200, outcome: "done" });
  return jsonResponse(200, response.value.answer);
}

/** Returns k0s's own admin kubeconfig, with the server that clients should use and any warnings about that server. */
export async function readEmergencyKubeconfig(
  services: ApiServices,
  requestedServer: URL | undefined,
): Promise<Result<{ readonly answer: KubeconfigAnswer; readonly clusterName: string }, ErrorResponse>> {
  const { host } = services;
  const node = requireController(services);
  if (!node.ok) return node;
  const read = await readAdminKubeconfig(host);
  if (!read.ok) return err(problem(503, formatErrorForResponse(read.error), { reason: read.error.code }));
  const rewritten = replaceKubeconfigServer(
    read.value,
    (k0sServer) => requestedServer ?? clusterServer(node.value, k0sServer),
  );
  if (!rewritten.ok)
    return err(problem(503, formatErrorForResponse(rewritten.error), { reason: rewritten.error.code }));
  const { server } = rewritten.value;
  const pem = await readApiServerCertificate(host);
  const sanCheck = pem === undefined ? undefined : checkCertificateCoversHost(pem, urlHostWithoutBrackets(server));
  const clusterName = node.value.document.cluster.name;
  const answer = {
    kubeconfig: withSiteNames(rewritten.value.kubeconfig.reveal(), clusterName),
    server: formatApiServerUrl(server),
    warnings: sanCheck?.isNamed === false ? [missingSanWarning(urlHostWithoutBrackets(server), sanCheck.names)] : [],
  };
  return ok({ answer, clusterName });
}

const missingSanWarning = (host: string, names: string): string =>
  `the API server's certificate is not valid for ${host}, so kubectl will reject it; it is valid for ${names}; add the name to cluster.subjectAltNames in each controller's document`;

/**
 * Prefers an address that outlives this node (the endpoint or the virtual IP). Falls back to the node's own address,
 * which k0s chose or was configured with.
 */
function clusterServer({ document, baseline }: RunningControllerConfig, k0sServer: URL): URL {
  const host =
    document.cluster.endpoint ??
    getVirtualIp(document.ha) ??
    overlayNodeAddress(document) ??
    baseline.addresses.apiAddress;
  const server = host === undefined ? undefined : parseApiServerUrl(host);
  if (server === undefined) return k0sServer;
  server.port = k0sServer.port;
  return server;
}

async function handleCreateJoinToken({
  services,
  body,
  note,
}: RouteContext<JoinTokenRequest>): Promise<RouteResult<"createJoinToken">> {
  const expiry = body.expiry ?? DEFAULT_EXPIRY;
  const lifetimeMs = parseDuration(expiry);
  if (lifetimeMs === undefined || lifetimeMs < MIN_TOKEN_LIFETIME_MS || lifetimeMs > MAX_TOKEN_LIFETIME_MS) {
    return problem(
      400,
      `expiry must be a duration from 1m to 24h, such as 90m or 1h30m; got ${JSON.stringify(expiry)}`,
      {
        reason: "invalid-body",
      },
    );
  }
  const node = requireController(services);
  if (!node.ok) return node.error;
  const { document } = node.value;
  if (document.role === "single") {
    return problem(
      409,
      "nodes cannot join a single-node cluster; to add workers, give this node the role controller+worker in a cluster file, and `cctl cluster apply` prints how to keep its data",
      {
        reason: NOT_JOINABLE_ERROR_CODE,
      },
    );
  }
  const { host } = services;
  const atMs = host.clock.nowMs();
  const plain = await createK0sJoinToken(host, { role: body.role, lifetimeMs });
  const settings = {
    kubeletDirectory: kubeletDirectoryOf(document),
    inherited: services.state.baseline.inherited(),
    revoked: services.state.claim.revoked(),
    restoredAtMs: readLastRestoreTimeMs(services.state.meta),
  };
  const created = plain.ok ? addClusterSettingsToToken(plain.value, settings) : plain;
  // With HA, k0s puts this controller's address in the token, but the controller may be gone when the token is used.
  const rewritten =
    created.ok && document.ha.enabled
      ? replaceJoinTokenServer(created.value, (k0sServer) => clusterServer(node.value, k0sServer))
      : created;
  if (!rewritten.ok) {
    return problem(
      rewritten.error.code === NOT_JOINABLE_ERROR_CODE ? 409 : 503,
      formatErrorForResponse(rewritten.error),
      {
        reason: rewritten.error.code,
      },
    );
  }
  const token = parseJoinToken(rewritten.value.reveal());
  if (token?.role !== body.role) {
    return problem(503, `the output of k0s token create is not a valid ${body.role} token`, { reason: "token" });
  }
  note(`${body.role} join token ${token.id}, valid for ${expiry}`);
  const response: JoinTokenAnswer = {
    token: rewritten.value.reveal(),
    id: token.id,
    role: body.role,
    server: token.server,
    expiresAt: new Date(atMs + lifetimeMs).toISOString(),
  };
  return jsonResponse(200, response);
}
