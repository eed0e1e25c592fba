/** What the upgrade of a cluster's node asks of a controller: how the cluster stands, the Lease, and whether one can be spared. */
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

const run = z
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
    run: asController(cluster),
  },
  withBody({
    id: "takeUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease",
    role: "admin",
    summary: "on a controller: take the Lease of upgrades, or renew it",
    schema: z.strictObject({ run, seconds: z.int().min(1).max(172_800).meta({ description: "how long it lasts" }) }),
    limitBytes: SMALL_BODY_BYTES,
    run: asController(async (context) => {
      const taken = await takeLease(context.services.host, holderOf(context), context.body.seconds);
      return taken.ok ? json(200, leaseAnswer(taken.value)) : refusal(taken.error);
    }),
  }),
  withBody({
    id: "releaseUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease/release",
    role: "admin",
    summary: "on a controller: give the Lease of upgrades back; somebody else's stays",
    schema: z.strictObject({ run }),
    limitBytes: SMALL_BODY_BYTES,
    run: asController(async (context) => {
      const released = await releaseLease(context.services.host, holderOf(context));
      return released.ok ? json(200, {}) : refusal(released.error);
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
    run: asController(async ({ services, body }, { document }) => {
      const spared = mayBeSeveral(document) ? await maySpareController(services.host, body.controller) : ok(undefined);
      return spared.ok ? json(200, {}) : refusal(spared.error);
    }),
  }),
];

function asController<B, R>(answer: (context: RouteContext<B>, own: OnController) => Promise<R>) {
  return (context: RouteContext<B>): Problem | Promise<R> => {
    const own = onController(context.services);
    return own.ok ? answer(context, own.value) : own.error;
  };
}

const holderOf = ({ requester, body }: RouteContext<{ readonly run: string }>): string =>
  `${nameOf(requester)} with run ${body.run}`;

const leaseAnswer = ({ holder, untilMs }: UpgradeLease): LeaseAnswer => ({
  holder,
  until: new Date(untilMs).toISOString(),
});

/** 503: k0s did not answer, and may in a moment. */
const refusal = (error: AppError): Problem =>
  problem(error.code === "kubernetes" || error.code === "etcd" ? 503 : 409, sentence(error), { reason: error.code });

async function cluster(
  { services: { host } }: RouteContext,
  { document, baseline }: OnController,
): Promise<Reply<"getUpgradeCluster">> {
  const alone = { members: [baseline.hostname], self: baseline.hostname };
  const [controlPlane, nodes, lease] = await Promise.all([
    mayBeSeveral(document) ? readControlPlane(host, ownOf(baseline)) : ok(alone),
    readNodes(host),
    readLease(host),
  ]);
  if (!controlPlane.ok) return refusal(controlPlane.error);
  if (!nodes.ok) return refusal(nodes.error);
  if (!lease.ok) return refusal(lease.error);
  return json(200, {
    controlPlane: controlPlane.value,
    nodes: nodes.value.map(({ name, isReady, isCordoned, isForUpgrade }) => ({
      name,
      ready: isReady,
      ...(isCordoned ? { cordon: isForUpgrade === true ? "upgrade" : "other" } : {}),
    })),
    ...(lease.value === undefined ? {} : { lease: leaseAnswer(lease.value) }),
  } satisfies UpgradeClusterAnswer);
}
