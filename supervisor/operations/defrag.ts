/** Compacts and defragments this node's etcd member, as the `defrag` operation. Every step is safe to run again. */
import { formatDefragCommand, formatLiveDataHint } from "../../api/messages/datastore.ts";
import type { Requester } from "../../api/records.ts";
import { isQuotaExceededError, readResourceSizes, writeTestLease } from "../../k0s/datastore/api-server.ts";
import { compactEtcd, defragmentEtcd, disarmEtcdAlarms, readEtcdStatus } from "../../k0s/datastore/etcd-maintenance.ts";
import type { EtcdStatus } from "../../k0s/datastore/parse.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import {
  type OperationHandle,
  type OperationRunnerDependencies,
  type OperationStartResult,
  beginOperation,
  operationBusyResult,
} from "../../state/runner.ts";

const STEPS = {
  compact: { id: "defrag:compact", title: "discard the old versions of objects" },
  defragment: { id: "defrag:defragment", title: "defragment this etcd member" },
  disarm: { id: "defrag:disarm", title: "clear the NOSPACE alarm" },
  write: { id: "defrag:write", title: "test a write" },
} as const;

/** The API server may have to reconnect to etcd, or be restarting. */
const WRITE_POLLING = { intervalMs: 2_000, timeoutMs: 60_000 } as const;
const MAX_LISTED_RESOURCES = 3;

export interface DefragOptions {
  /** True if all other members are defragmented. Clearing the alarm any earlier would only make them raise it again. */
  readonly isLast: boolean;
  /** The names of the controllers, for hints. */
  readonly controllers: readonly string[];
}

export function startDefragOperation(
  ports: OperationRunnerDependencies & { readonly host: Host; readonly version: string },
  options: DefragOptions,
  requester: Requester,
): OperationStartResult {
  const steps = options.isLast ? Object.values(STEPS) : [STEPS.compact, STEPS.defragment];
  const begun = beginOperation(ports, "defrag", requester, steps);
  if (!begun.ok) return operationBusyResult(begun.error);
  const run = begun.value;
  const ended = executeDefrag(ports.host, run, options).then((result) =>
    result.ok
      ? run.succeed({ kind: "datastore", severity: "info", message: result.value })
      : run.fail(formatError(result.error), { kind: "datastore", severity: "error", message: result.error.message }),
  );
  return { kind: "begun", operation: run.id, ended };
}

/** Returns the message for the event log. */
async function executeDefrag(
  host: Host,
  run: OperationHandle,
  { isLast, controllers }: DefragOptions,
): Promise<Result<string, AppError>> {
  const compacted = await run.step(STEPS.compact, () => compactEtcd(host));
  if (!compacted.ok) return compacted;
  const status = await run.step(STEPS.defragment, () => defragmentEtcd(host));
  if (!status.ok) return status;
  const summary = `defragmented this etcd member to ${formatSize(status.value.sizeBytes)}`;
  if (!isLast) return ok(summary);
  const alarms = status.value.alarms.filter(({ name }) => name === "NOSPACE");
  const disarmed = await run.step(STEPS.disarm, () =>
    status.value.sizeBytes < status.value.quotaBytes
      ? disarmEtcdAlarms(host, alarms)
      : failAsStillFull(host, status.value, controllers),
  );
  if (!disarmed.ok) return disarmed;
  const written = await run.step(STEPS.write, () => waitForWrite(host, controllers));
  return written.ok ? ok(`${summary}; the cluster accepts writes`) : written;
}

async function waitForWrite(host: Host, controllers: readonly string[]): Promise<Result<void, AppError>> {
  const isDefinite = (result: Result<void, AppError>): boolean => result.ok || isQuotaExceededError(result.error);
  const written = await pollUntil(host.clock, WRITE_POLLING, () => writeTestLease(host), isDefinite);
  if (written.ok) return written;
  const status = isQuotaExceededError(written.error) ? await readEtcdStatus(host) : undefined;
  if (status?.ok === true) return failAsStillFull(host, status.value, controllers);
  return fail("kubernetes", written.error.message, { hint: "see `cctl logs NODE k0scontroller`" });
}

async function failAsStillFull(
  host: Host,
  status: EtcdStatus,
  controllers: readonly string[],
): Promise<Result<never, AppError>> {
  const largest = (await readResourceSizes(host))
    ?.slice(0, MAX_LISTED_RESOURCES)
    .map(({ resource, sizeBytes }) => `${resource} ${formatSize(sizeBytes)}`)
    .join(", ");
  const message = `etcd still refuses writes: its live data takes ${formatSize(status.sizeBytes)}, and its quota is ${formatSize(status.quotaBytes)}`;
  return fail("no-room", message, {
    details: largest ? [`the largest resources, as last estimated by the API server: ${largest}`] : [],
    hint: formatLiveDataHint(status, formatDefragCommand(controllers)),
  });
}
