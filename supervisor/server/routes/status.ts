import type { DisksAnswer, NodeAnswer } from "../../../api/wire.ts";
import { createLastValueCache } from "../../../lib/core/memoize.ts";
import type { SuccessResponse } from "../response.ts";
import { isQueryFlagSet } from "../paging.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { Route, RouteContext } from "../route.ts";

/** All consoles share a status up to this old, because each collection queries k0s, mdadm, wg and systemd. */
const CONSOLE_STATUS_MAX_AGE_MS = 3_000;

/**
 * Returns the node's status, cached according to the caller. Local programs always get a fresh one, because they change
 * the node outside the API. So do callers that send `no-cache`.
 */
export function readCachedOrFreshNodeStatus({
  services: { status },
  requester,
  header,
}: RouteContext): Promise<NodeAnswer> {
  if (requester.kind === "console") return status.node(CONSOLE_STATUS_MAX_AGE_MS);
  const needsFreshStatus = requester.kind !== "operator" || /\bno-cache\b/i.test(header("cache-control") ?? "");
  return needsFreshStatus ? status.node() : status.recent();
}

const cachedNodeResponse = createLastValueCache<SuccessResponse<200, NodeAnswer>>();

export const STATUS_ROUTES: readonly Route[] = [
  {
    id: "getHealth",
    method: "GET",
    path: "/v1/health",
    role: "readonly",
    summary: "Get the last known health; checks run only with verdict=true, and an unhealthy node also returns 200",
    query: [
      {
        name: "verdict",
        type: "boolean",
        description: "if true, also run all health checks, as /v1/node does, and list those that fail",
      },
    ],
    needsNoState: true,
    run: async ({ services, query }) =>
      jsonResponse(200, await services.status.health(isQueryFlagSet(query.get("verdict")))),
  },
  {
    id: "getNode",
    method: "GET",
    path: "/v1/node",
    role: "readonly",
    summary: "Get the node's identity and full status",
    needsNoState: true,
    async run(context) {
      if (context.requester.kind === "operator") await context.services.status.refreshWatches?.();
      const node = await readCachedOrFreshNodeStatus(context);
      return cachedNodeResponse(node, () => jsonResponse(200, node));
    },
  },
  {
    id: "listDisks",
    method: "GET",
    path: "/v1/disks",
    role: "readonly",
    summary: "List the node's disks, and why each can or cannot be used",
    needsNoState: true,
    async run({ services }) {
      const disks = await services.status.disks();
      return disks.ok
        ? jsonResponse(200, { disks: disks.value } satisfies DisksAnswer)
        : problem(503, formatErrorForResponse(disks.error), { reason: "inventory" });
    },
  },
];
