import { z } from "zod";

import { describeTunnelLostInReset } from "../../../apply/tunnel/caller.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../../config/load.ts";
import type { ErrorCode } from "../../../lib/core/error-code.ts";
import { readHostnameAndOsInfo } from "../../node/machine.ts";
import type { ResetAnswer } from "../../../api/wire.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const resetSchema = z.strictObject({
  confirm: z
    .string()
    .optional()
    .meta({ description: "the node's hostname, as confirmation; not required with dryRun" }),
  wipeDisks: z.boolean().optional().meta({ description: "wipe the node's data disks instead of keeping them" }),
  wipeVolumes: z.boolean().optional().meta({
    description: "erase the volumes on the system disk instead of keeping them, and discard the freed blocks",
  }),
  destroyCluster: z.boolean().optional().meta({ description: "allow the reset even if it destroys the cluster" }),
  clone: z.boolean().optional().meta({
    description:
      "reset a cloned disk that booted in a different machine: generate a new machine-id and leave the cluster unchanged",
  }),
  keepClaim: z.boolean().optional().meta({
    description:
      "keep the claim, the API key pair and the revocations where possible; keepsClaim in the response says whether they are kept",
  }),
});
type ResetRequestBody = z.output<typeof resetSchema>;

export const RESET_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "reset",
    method: "POST",
    path: "/v1/lifecycle/reset",
    role: "admin",
    summary:
      "Reset the node: leave the cluster, erase its identity and state, and reboot unclaimed unless keepClaim is set",
    query: [
      {
        name: "dryRun",
        type: "boolean",
        description: "if true, report what would be erased, kept and left without changing anything",
      },
    ],
    schema: resetSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleReset,
  }),
];

/** These errors mean that the machine, its cluster or the request must change before a reset can succeed. */
const CONFLICT_CODES: readonly ErrorCode[] = [
  "last-controller",
  "quorum",
  "unreadable",
  "busy",
  "other-board",
  "same-board",
  "no-tpm2",
  "tpm-unusable",
];

async function handleReset({
  services,
  body,
  isDryRun,
  requester,
  requestContext,
}: RouteContext<ResetRequestBody>): Promise<RouteResult<"reset">> {
  const service = services.reset;
  if (service === undefined)
    return problem(409, "a live system has no persistent state to reset; reboot it instead", { reason: "live" });
  const { hostname } = await readHostnameAndOsInfo(services.host);
  if (hostname === "") return problem(503, "failed to read the hostname; try again", { reason: "hostname" });
  if (!isDryRun && body.confirm !== hostname) {
    const confirmedName = body.confirm === undefined ? "nothing" : `'${body.confirm}'`;
    return problem(
      409,
      `confirm must be this node's hostname '${hostname}', got ${confirmedName}; nothing was changed`,
      {
        reason: "confirm",
      },
    );
  }
  const request = {
    isWipingDisks: body.wipeDisks === true,
    isWipingVolumes: body.wipeVolumes === true,
    mayDestroyCluster: body.destroyCluster === true,
    shouldKeepClaim: body.keepClaim === true,
    ...(body.clone === true ? { isClone: true as const } : {}),
  };
  const planned = await service.plan(request);
  if (!planned.ok)
    return problem(CONFLICT_CODES.includes(planned.error.code) ? 409 : 503, formatErrorForResponse(planned.error), {
      reason: planned.error.code,
    });
  const { leave, erase, kept, left, skipped, erasedVolumes, isKeepingClaim: keepsClaim } = planned.value.plan;
  const text = services.state.baseline.get()?.document.text;
  const running = text === undefined ? undefined : services.config.parse(text, NOW_MS_FOR_APPLIED_DOCUMENT).document;
  const lostTunnel = running === undefined ? [] : describeTunnelLostInReset(running, requestContext);
  const erased = [...lostTunnel, ...planned.value.plan.erased];
  const steps = [...leave, ...erase].map(({ id, title }) => ({ id, title }));
  const response: ResetAnswer = {
    status: "planned",
    hostname,
    keepsClaim,
    erasedVolumes,
    erased,
    kept,
    left,
    skipped,
    steps,
  };
  if (isDryRun) return jsonResponse(200, response);
  const started = await service.begin(request, planned.value, requester);
  if (started.ok)
    return jsonResponse(202, {
      ...response,
      status: "resetting",
      operation: started.value.operation,
    } satisfies ResetAnswer);
  const { operation } = started.error;
  return problem(started.error.code === "busy" ? 409 : 503, formatErrorForResponse(started.error), {
    reason: started.error.code,
    ...(operation === undefined ? {} : { operation }),
  });
}
