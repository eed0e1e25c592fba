/** Reads the state of every machine and of the cluster. A run knows nothing else about what earlier runs did. */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { isOperationFinished } from "../../api/records.ts";
import { formatOperationProgress, listOperations } from "../client/follow.ts";
import { POLL_INTERVAL_MS } from "../cluster/join.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { type FoundMachine, type InspectedMachine, type UnlistedMember, isController } from "./model.ts";
import { type ApplySession, interruptedFailure } from "./session.ts";
import { mapConcurrently } from "../client/many-nodes.ts";

/** An apply may wait twelve minutes for Helm, after it has restarted k0s. */
const MIN_OPERATION_WAIT_MS = 20 * 60_000;

export async function inspectMachines(
  session: ApplySession,
  machines: readonly FoundMachine[],
): Promise<Result<readonly InspectedMachine[], AppError>> {
  const inspected = await mapConcurrently(machines, async (found) => {
    const result = await inspectMachine(session, found);
    if (result.ok || session.context.io.signal.aborted) return result;
    return fail(result.error.code, `failed to query ${found.client.label}; nothing was changed on any machine`, {
      cause: stripNodeNameFromError(found.client.label, result.error),
    });
  });
  return session.context.io.signal.aborted ? interruptedFailure() : collectResults(inspected);
}

async function inspectMachine(session: ApplySession, found: FoundMachine): Promise<Result<InspectedMachine, AppError>> {
  const response = await found.client.get("/v1/node");
  if (!response.ok) return response;
  const status = response.value.json;
  const pending = status.bootstrapped ? await waitUntilIdle(session, found) : ok(undefined);
  if (!pending.ok) return pending;
  const inspected = { ...found, status, ...(pending.value && { pending: pending.value }) };
  const config = await found.client.get("/v1/config");
  if (!config.ok) return config.error.code === "unconfigured" ? ok(inspected) : config;
  const { document: text } = config.value.json;
  const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined && status.bootstrapped) {
    return fail("document", "failed to parse the node's document", {
      hint: "this command requires the admin role and a client at least as new as the node",
    });
  }
  return ok(document?.role === undefined ? inspected : { ...inspected, current: { text, document } });
}

/** Waits for a running operation to end. Returns the change that awaits confirmation, if there is one. */
async function waitUntilIdle(
  { context, report, waitMs }: ApplySession,
  { client, machine }: FoundMachine,
): Promise<Result<InspectedMachine["pending"], AppError>> {
  const options = {
    intervalMs: POLL_INTERVAL_MS,
    timeoutMs: Math.max(waitMs, MIN_OPERATION_WAIT_MS),
    signal: context.io.signal,
  };
  const isRunning = (open: Result<InspectedMachine["pending"], AppError>): boolean =>
    open.ok && open.value !== undefined && open.value.phase !== "awaiting-confirmation";
  const findOpen = async (): Promise<Result<InspectedMachine["pending"], AppError>> => {
    const operations = await listOperations(client);
    const open = operations.ok ? ok(operations.value.find(({ phase }) => !isOperationFinished(phase))) : operations;
    if (open.ok && isRunning(open)) report(machine.name, `waiting for ${formatOperationProgress(open.value)}`);
    return open;
  };
  const open = await pollUntil(context.clock, options, findOpen, (result) => !isRunning(result));
  return open.ok && isRunning(open)
    ? fail("busy", `timed out waiting for ${formatOperationProgress(open.value)}`)
    : open;
}

/** Returns the cluster's members, an empty list if it does not exist yet, or undefined if no controller can tell. */
export async function listClusterMembers(
  machines: readonly InspectedMachine[],
): Promise<readonly UnlistedMember[] | undefined> {
  const controllers = machines.filter((one) => isController(one) && one.status.bootstrapped);
  if (controllers.length === 0) return [];
  for (const { client } of controllers) {
    const response = await client.get("/v1/upgrade/cluster");
    if (!response.ok) continue;
    const { controlPlane, nodes } = response.value.json;
    const etcdMembers = new Set(controlPlane.members.map((name) => name.toLowerCase()));
    const names = new Set([...etcdMembers, ...nodes.map(({ name }) => name)]);
    return [...names].map((name) => ({ name, isController: etcdMembers.has(name) }));
  }
  return undefined;
}
