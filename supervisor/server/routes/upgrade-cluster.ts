/**
 * Controller routes used while upgrading a cluster's nodes: the cluster's status, the upgrade Lease, and whether a
 * controller can be taken down.
 */
import { z } from "zod";
import { canHaveMultipleControllers } from "../../../diff/cluster-content.ts";
import { hostnameAndEtcdAddressOf } from "../../../apply/cluster-content.ts";
import type { LeaseAnswer, UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { readControlPlaneMembers } from "../../../k0s/cluster/query.ts";
import { readUpgradeLease, releaseUpgradeLease, acquireUpgradeLease } from "../../../k0s/cluster/lease.ts";
import type { UpgradeLease } from "../../../k0s/cluster/model.ts";
import { checkOtherControllersAlive } from "../../../k0s/cluster/spare.ts";
import { readClusterNodes } from "../../../k0s/nodes/drain.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { describeRequester } from "../../../state/requester.ts";
import { type RunningControllerConfig, requireController } from "../controller.ts";
import { jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { type Route, type RouteContext, MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const runIdSchema = z
  .string()
  .regex(/^[0-9a-f]{8,32}$/, "a run ID must be 8 to 32 hexadecimal digits")
  .meta({
    description:
      "an ID that distinguishes upgrade runs by the same operator; it is appended to the Lease holder's name",
  });

export const UPGRADE_CLUSTER_ROUTES: readonly Route[] = [
  {
    id: "getUpgradeCluster",
    method: "GET",
    path: "/v1/upgrade/cluster",
    role: "readonly",
    summary: "Get the cluster's controllers and nodes, and the holder of the upgrade Lease (controllers only)",
    run: asController(handleGetUpgradeCluster),
  },
  defineRouteWithBody({
    id: "takeUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease",
    role: "admin",
    summary: "Acquire or renew the upgrade Lease (controllers only)",
    schema: z.strictObject({
      run: runIdSchema,
      seconds: z.int().min(1).max(172_800).meta({ description: "the duration of the Lease in seconds" }),
    }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: asController(async (context) => {
      const acquired = await acquireUpgradeLease(context.services.host, leaseHolderName(context), context.body.seconds);
      return acquired.ok ? jsonResponse(200, toLeaseResponse(acquired.value)) : toProblemResponse(acquired.error);
    }),
  }),
  defineRouteWithBody({
    id: "releaseUpgradeLease",
    method: "POST",
    path: "/v1/upgrade/lease/release",
    role: "admin",
    summary: "Release the upgrade Lease, unless someone else holds it (controllers only)",
    schema: z.strictObject({ run: runIdSchema }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: asController(async (context) => {
      const released = await releaseUpgradeLease(context.services.host, leaseHolderName(context));
      return released.ok ? jsonResponse(200, {}) : toProblemResponse(released.error);
    }),
  }),
  defineRouteWithBody({
    id: "spareController",
    method: "POST",
    path: "/v1/upgrade/spare",
    role: "operator",
    summary:
      "Check that all controllers except the named one are up; changes nothing and takes up to 75 s (controllers only)",
    schema: z.strictObject({
      controller: z.string().min(1).max(253).meta({ description: "the hostname of the controller to take down" }),
    }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: asController(async ({ services, body }, { document }) => {
      const spared = canHaveMultipleControllers(document)
        ? await checkOtherControllersAlive(services.host, body.controller)
        : ok(undefined);
      return spared.ok ? jsonResponse(200, {}) : toProblemResponse(spared.error);
    }),
  }),
];

function asController<B, R>(handler: (context: RouteContext<B>, controller: RunningControllerConfig) => Promise<R>) {
  return (context: RouteContext<B>): ErrorResponse | Promise<R> => {
    const controller = requireController(context.services);
    return controller.ok ? handler(context, controller.value) : controller.error;
  };
}

const leaseHolderName = ({ requester, body }: RouteContext<{ readonly run: string }>): string =>
  `${describeRequester(requester)} with run ${body.run}`;

const toLeaseResponse = ({ holder, untilMs }: UpgradeLease): LeaseAnswer => ({
  holder,
  until: new Date(untilMs).toISOString(),
});

/** Returns 503 if k0s did not respond, because a retry may succeed. */
const toProblemResponse = (error: AppError): ErrorResponse =>
  problem(error.code === "kubernetes" || error.code === "etcd" ? 503 : 409, formatErrorForResponse(error), {
    reason: error.code,
  });

async function handleGetUpgradeCluster(
  { services: { host } }: RouteContext,
  { document, baseline }: RunningControllerConfig,
): Promise<RouteResult<"getUpgradeCluster">> {
  const singleController = { members: [baseline.hostname], self: baseline.hostname };
  const [controlPlane, nodes, lease] = await Promise.all([
    canHaveMultipleControllers(document)
      ? readControlPlaneMembers(host, hostnameAndEtcdAddressOf(baseline))
      : ok(singleController),
    readClusterNodes(host),
    readUpgradeLease(host),
  ]);
  if (!controlPlane.ok) return toProblemResponse(controlPlane.error);
  if (!nodes.ok) return toProblemResponse(nodes.error);
  if (!lease.ok) return toProblemResponse(lease.error);
  return jsonResponse(200, {
    controlPlane: controlPlane.value,
    nodes: nodes.value.map(({ name, isReady, isCordoned, isForUpgrade, machineId, systemUuid }) => ({
      name,
      ready: isReady,
      ...(isCordoned ? { cordon: isForUpgrade === true ? "upgrade" : "other" } : {}),
      ...(machineId === undefined ? {} : { machineID: machineId }),
      ...(systemUuid === undefined ? {} : { systemUUID: systemUuid }),
    })),
    ...(lease.value === undefined ? {} : { lease: toLeaseResponse(lease.value) }),
  } satisfies UpgradeClusterAnswer);
}
