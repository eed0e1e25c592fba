/**
 * Plans `--grow`, which gives a cluster with one controller a shared endpoint. The controller and all workers switch in
 * one change, so the cluster keeps its old endpoint unless every node works with the new one.
 */
import type { ApplyBody } from "../../../api/wire.ts";
import type { Document } from "../../../config/document.ts";
import { canGrowTo, isSameHost } from "../../../diff/growth.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { runsControlPlane } from "../../engine/model.ts";
import type { NodeChange, RollingChangePhase } from "../../engine/rolling-change.ts";
import {
  type ApplyPhase,
  type ApplyRequest,
  type ClusterSnapshot,
  type InspectedMachine,
  type PlannedMachine,
  listSkippedMachines,
  listUnlistedMembers,
  planProblem,
} from "../model.ts";

type Machine = InspectedMachine & { readonly document: Document };

const getsNewEndpoint = ({ status, current, document }: Machine): boolean =>
  status.bootstrapped && current !== undefined && canGrowTo(current.document, document);

export const isGrowingController = (one: Machine): boolean => runsControlPlane(one) && getsNewEndpoint(one);

/** Returns the file's endpoint if each controller in service either has it or can get it. */
export function findReachableEndpoint(machines: readonly Machine[]): string | undefined {
  const controllers = machines.filter(runsControlPlane);
  const endpoint = controllers[0]?.document.cluster.endpoint;
  const accepts = (one: Machine): boolean =>
    getsNewEndpoint(one) || isSameHost(one.current?.document.cluster.endpoint, endpoint);
  return controllers.every(accepts) ? endpoint : undefined;
}

/** Returns what `--grow` adds to a machine's apply. Workers always get it, because only they know what they connect to. */
export function toGrowFields(
  one: Machine,
  endpoint: string | undefined,
  request: ApplyRequest,
): Pick<ApplyBody, "grow"> {
  const isConcerned = one.status.bootstrapped && (one.status.role === "worker" || getsNewEndpoint(one));
  return request.grows && endpoint !== undefined && isConcerned ? { grow: { endpoint } } : {};
}

export function explainGrowRefusal(
  one: Machine,
  endpoint: string | undefined,
  error: AppError,
  request: ApplyRequest,
): Finding | undefined {
  const isAllowedByFlag = !request.grows && endpoint !== undefined && getsNewEndpoint(one);
  if (error.code !== "immutable" || one.status.role !== one.machine.role || !isAllowedByFlag) return undefined;
  const message = `the file gives it the new endpoint ${endpoint}, which only a growth of the cluster can do`;
  return planProblem(
    error.code,
    message,
    `grow the cluster, keeping its objects and volumes: ${request.command} --grow`,
  );
}

export const listGrowingControllers = ({ machines, request }: ClusterSnapshot): readonly PlannedMachine[] =>
  request.grows ? machines.filter(isGrowingController) : [];

/** A worker that misses the growth has no load balancer, and so no working Services, until its k0s restarts. */
export function lintGrowth(snapshot: ClusterSnapshot): readonly Finding[] {
  if (listGrowingControllers(snapshot).length === 0) return [];
  const { command } = snapshot.request;
  const unlisted = listUnlistedMembers(snapshot);
  if (!unlisted.ok) {
    const message = "cannot grow the cluster while its members are unknown: no controller could list them";
    return [planProblem("members-unknown", message, "run `cctl status` on the controller to find the cause")];
  }
  const missing = unlisted.value.map(({ name }) => name);
  if (missing.length > 0) {
    const message = `every worker must switch to the new endpoint, but the file lacks ${missing.join(", ")}`;
    return [planProblem("not-all", message, `list them, or remove them: ${[command, ...missing].join(" --remove ")}`)];
  }
  // Only its document tells a later run that a skipped worker has yet to switch.
  const untraceable = listSkippedMachines(snapshot).find(({ settings }) => settings.cluster.endpoint === undefined);
  if (untraceable === undefined) return [];
  const message = `cannot skip ${untraceable.name} while the cluster grows: it has no cluster.endpoint to catch up with`;
  return [planProblem("not-all", message, "move cluster.endpoint to the block all")];
}

/** Returns true if the machine switches to the new endpoint, which its own dry run may be too early or too late to show. */
export function takesPartInGrowth(snapshot: ClusterSnapshot): (one: PlannedMachine) => boolean {
  const isControllerGrowing = listGrowingControllers(snapshot).length > 0;
  return ({ status, answer, pending }) =>
    answer?.grow !== undefined ||
    (snapshot.request.grows &&
      status.role === "worker" &&
      status.bootstrapped &&
      (isControllerGrowing || pending !== undefined));
}

/** Turns the change of the documents into a growth, if any of its machines takes part in one. */
export function withGrowth(snapshot: ClusterSnapshot, change: RollingChangePhase): ApplyPhase {
  const endpoint = findReachableEndpoint(snapshot.machines);
  const growing = new Set(snapshot.machines.filter(takesPartInGrowth(snapshot)).map(({ label }) => label));
  if (endpoint === undefined || growing.size === 0) return change;
  const nodes = change.nodes.map((node): NodeChange =>
    growing.has(node.label) ? { ...node, body: { ...node.body, grow: { endpoint } } } : node,
  );
  const steps = change.steps.map((step) => `switch to the endpoint ${endpoint}: ${step}`);
  return { ...change, kind: "grow", subject: `endpoint ${endpoint} and configuration`, nodes, steps };
}
