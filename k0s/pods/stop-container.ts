/**
 * Stops containers as the kubelet stops those of a deleted pod: the preStop hook, the stop signal, and SIGKILL when the
 * grace period is over.
 */
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { ContainerRuntime } from "./cri.ts";
import { GRACE_LIMIT_SECONDS, MIN_STOP_SECONDS, type PodContainer } from "./model.ts";

/** containerd was started a moment ago, and responds once it has reconnected to every container. */
const RUNTIME_START_TIMEOUT_MS = 60_000;
const MAX_HOOK_RESPONSE_BYTES = 1024 * 1024;

export interface StopContainersPorts {
  readonly runtime: ContainerRuntime;
  readonly host: Host;
  readonly report: (line: string) => void;
}

export async function listContainersWhenReady({
  runtime,
  host,
}: StopContainersPorts): Promise<Result<readonly PodContainer[], AppError>> {
  const wait = { intervalMs: 200, timeoutMs: RUNTIME_START_TIMEOUT_MS };
  const listed = await pollUntil(host.clock, wait, runtime.listRunningContainers, (result) => result.ok);
  return listed.ok ? listed : fail("containerd", "failed to list the containers", { cause: listed.error });
}

/** Stops the containers in parallel, and reports the outcome for each. */
export async function stopContainerGroup(
  ports: StopContainersPorts,
  title: string,
  containers: readonly PodContainer[],
  limitSeconds: number = GRACE_LIMIT_SECONDS.workload,
): Promise<Result<void, AppError>> {
  if (containers.length > 0) ports.report(`stopping ${title}: ${containers.length}`);
  const stopped = await Promise.all(containers.map((container) => stopContainer(ports, container, limitSeconds)));
  return stopped.includes(false) ? fail("containerd", `failed to stop all ${title}`) : ok(undefined);
}

async function stopContainer(
  ports: StopContainersPorts,
  container: PodContainer,
  limitSeconds: number,
): Promise<boolean> {
  const { runtime, report } = ports;
  const { clock } = ports.host;
  const { id, name } = container;
  const startedMs = clock.monotonicMs();
  const elapsedSeconds = (): number => Math.floor((clock.monotonicMs() - startedMs) / 1000);
  const graceSeconds = Math.min(container.graceSeconds, limitSeconds);
  if (graceSeconds < container.graceSeconds)
    report(`${name}: its grace period of ${container.graceSeconds} s is limited to ${limitSeconds} s`);

  const hook = graceSeconds > 0 ? await runPreStopHook(ports, container, graceSeconds) : ok(undefined);
  if (!hook.ok) report(`${name}: the preStop hook failed: ${formatErrorOnOneLine(hook.error)}`);
  const stopped = await runtime.stop(id, Math.max(graceSeconds - elapsedSeconds(), MIN_STOP_SECONDS));
  report(
    stopped.ok
      ? `${name}: stopped after ${elapsedSeconds()} s (grace period: ${graceSeconds} s)`
      : `${name}: failed to stop: ${formatErrorOnOneLine(stopped.error)}`,
  );
  return stopped.ok;
}

async function runPreStopHook(
  { runtime, host: { http, clock } }: StopContainersPorts,
  { id, sandboxId, preStop: hook }: PodContainer,
  timeoutSeconds: number,
): Promise<Result<unknown, AppError>> {
  if (hook === undefined) return ok(undefined);
  if (hook.kind === "exec") return runtime.exec(id, hook.command, timeoutSeconds);
  if (hook.kind === "sleep") return ok(await clock.sleep(Math.min(hook.seconds, timeoutSeconds) * 1000));
  const address = hook.host === undefined ? await runtime.readPodAddress(sandboxId) : ok(hook.host);
  if (!address.ok) return address;
  const server = formatNodeAddress({ host: address.value || "127.0.0.1", port: hook.port });
  return http({
    url: `${hook.scheme}://${server}${hook.path}`,
    headers: hook.headers,
    timeoutMs: timeoutSeconds * 1000,
    maxBytes: MAX_HOOK_RESPONSE_BYTES,
    // The kubelet does not verify a hook's certificate either, and the response is not used.
    isPinned: true,
  });
}
