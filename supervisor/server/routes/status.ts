import type { DisksAnswer, NodeAnswer } from "../../../api/wire.ts";
import { last } from "../../../lib/core/last.ts";
import type { Answer } from "../outgoing.ts";
import { isTrue } from "../paging.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Route, RouteContext } from "../route.ts";

/** The consoles of all terminals share a look: each one asks k0s, mdadm, wg and systemd. */
const CONSOLE_AGE_MS = 3_000;

/** Programs of the node itself change it by other ways than the API: they, and who says `no-cache`, get a look of their own. */
export function nodeFor({ services: { status }, requester, header }: RouteContext): Promise<NodeAnswer> {
  if (requester.kind === "console") return status.node(CONSOLE_AGE_MS);
  const isOwnLook = requester.kind !== "operator" || /\bno-cache\b/i.test(header("cache-control") ?? "");
  return isOwnLook ? status.node() : status.recent();
}

const prepared = last<Answer<200, NodeAnswer>>();

export const STATUS_ROUTES: readonly Route[] = [
  {
    id: "getHealth",
    method: "GET",
    path: "/v1/health",
    role: "readonly",
    summary: "whether the node does its job",
    query: [
      {
        name: "verdict",
        type: "boolean",
        description: "true: also look at all parts, as /v1/node does, and say what fails",
      },
    ],
    needsNoState: true,
    run: async ({ services, query }) => json(200, await services.status.health(isTrue(query.get("verdict")))),
  },
  {
    id: "getNode",
    method: "GET",
    path: "/v1/node",
    role: "readonly",
    summary: "what the node is and how it fares",
    needsNoState: true,
    async run(context) {
      const node = await nodeFor(context);
      return prepared(node, () => json(200, node));
    },
  },
  {
    id: "listDisks",
    method: "GET",
    path: "/v1/disks",
    role: "readonly",
    summary: "every disk, and why it could or couldn't be used",
    needsNoState: true,
    async run({ services }) {
      const disks = await services.status.disks();
      return disks.ok
        ? json(200, { disks: disks.value } satisfies DisksAnswer)
        : problem(503, sentence(disks.error), { reason: "inventory" });
    },
  },
];
