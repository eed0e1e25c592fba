/**
 * Controller routes used while upgrading a cluster's nodes: the cluster's status, the upgrade Lease, and whether a
 * controller can be taken down.
 */
import { z } from "zod";
import { mayBeSeveral, ownOf } from "../../../apply/cluster-content.ts";
import type { LeaseAnswer, UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { readControlPlane } from "../../../k0s/cluster/ask.ts";
import { readLease, releaseLease, takeLease } from "../../../k0s/cluster/lease.ts";
import type { UpgradeLease } from "../../../k0s/cluster/model.ts";
import { maySpareController } from "../../../k0s/cluster/spare.ts";
import { readNodes } from "../../../k0s/nodes/drain.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { nameOf } from "../../../state/requester.ts";
import { type OnController, onController } from "../controller.ts";
import { json, problem, type Problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import { type Route, type RouteContext, SMALL_BODY_BYTES, withBody } from "../route.ts";

const runIdSchema = z
  .string()
  .regex(/^[0-9a-f]{8,32}$/, "a run is 8 to 32 hexadecimal digits")
  .meta({ description: "tells the upgrades of one operator apart; the holder's name ends in it" });

export const UPGRADE_CLUSTER_ROUTES: readonly Route[] = [
  {
    id: "getUpgradeCluster",
    method: "GET",
    path: "/v1/upgrade/cluster",
    role: "readonly",
    summary: "on a controller: the cluster's controllers and nodes, and who holds the Lease of upgrades",
    run: requireController(handleGetUpgradeCluster),
  },
  withBody({
    id: "takeUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease",
    role: "admin",
    summary: "on a controller: take the Lease of upgrades, or renew it",
    schema: z.strictObject({
      run: runIdSchema,
      seconds: z.int().min(1).max(172_800).meta({ description: "how long it lasts" }),
    }),
    limitBytes: SMALL_BODY_BYTES,
    run: requireController(async (context) => {
      const acquired = await takeLease(context.services.host, leaseHolderName(context), context.body.seconds);
      return acquired.ok ? json(200, toLeaseResponse(acquired.value)) : toProblemResponse(acquired.error);
    }),
  }),
  withBody({
    id: "releaseUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease/release",
    role: "admin",
    summary: "on a controller: give the Lease of upgrades back; somebody else's stays",
    schema: z.strictObject({ run: runIdSchema }),
    limitBytes: SMALL_BODY_BYTES,
    run: requireController(async (context) => {
      const released = await releaseLease(context.services.host, leaseHolderName(context));
      return released.ok ? json(200, {}) : toProblemResponse(released.error);
    }),
  }),
  withBody({
    id: "spareController",
    method: "POST",
    path: "/v1/upgrade/spare",
    role: "operator",
    summary: "on a controller: 200 if all controllers but the one named are at work; changes nothing, takes up to 45 s",
    schema: z.strictObject({ controller: z.string().min(1).max(253).meta({ description: "its host name" }) }),
    limitBytes: SMALL_BODY_BYTES,
    run: requireController(async ({ services, body }, { document }) => {
      const spared = mayBeSeveral(document) ? await maySpareController(services.host, body.controller) : ok(undefined);
      return spared.ok ? json(200, {}) : toProblemResponse(spared.error);
    }),
  }),
];

function requireController<B, R>(handler: (context: RouteContext<B>, controller: OnController) => Promise<R>) {
  return (context: RouteContext<B>): Problem | Promise<R> => {
    const controller = onController(context.services);
    return controller.ok ? handler(context, controller.value) : controller.error;
  };
}

const leaseHolderName = ({ requester, body }: RouteContext<{ readonly run: string }>): string =>
  `${nameOf(requester)} with run ${body.run}`;

const toLeaseResponse = ({ holder, untilMs }: UpgradeLease): LeaseAnswer => ({
  holder,
  until: new Date(untilMs).toISOString(),
});

/** Returns 503 if k0s did not respond, because a retry may succeed. */
const toProblemResponse = (error: AppError): Problem =>
  problem(error.code === "kubernetes" || error.code === "etcd" ? 503 : 409, sentence(error), { reason: error.code });

async function handleGetUpgradeCluster(
  { services: { host } }: RouteContext,
  { document, baseline }: OnController,
): Promise<Reply<"getUpgradeCluster">> {
  const singleController = { members: [baseline.hostname], self: baseline.hostname };
  const [controlPlane, nodes, lease] = await Promise.all([
    mayBeSeveral(document) ? readControlPlane(host, ownOf(baseline)) : ok(singleController),
    readNodes(host),
    readLease(host),
  ]);
  if (!controlPlane.ok) return toProblemResponse(controlPlane.error);
  if (!nodes.ok) return toProblemResponse(nodes.error);
  if (!lease.ok) return toProblemResponse(lease.error);
  return json(200, {
    controlPlane: controlPlane.value,
    nodes: nodes.value.map(({ name, isReady, isCordoned, isForUpgrade }) => ({
      name,
      ready: isReady,
      ...(isCordoned ? { cordon: isForUpgrade === true ? "upgrade" : "other" } : {}),
    })),
    ...(lease.value === undefined ? {} : { lease: toLeaseResponse(lease.value) }),
  } satisfies UpgradeClusterAnswer);
}
