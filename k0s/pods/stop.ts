/**
 * Stops a node's containers as the kubelet stops those of a deleted pod: the preStop hook, the stop signal, and SIGKILL
 * when the grace period is over. The kubelet must not be running, because it would start them again. No Kubernetes
 * object changes, so the same pods run again after the boot (docs/adr/0411-stopping-pods.md).
 */
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { Clock, HttpClient } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { ContainerRuntime } from "./cri.ts";
import { GRACE_LIMIT_SECONDS, type PodContainer } from "./model.ts";

/** containerd was started a moment ago, and responds once it has reconnected to every container. */
const RUNTIME_START_TIMEOUT_MS = 60_000;
/** As with the kubelet, a container gets this long after its stop signal even if its hook used up the grace period. */
const MIN_STOP_SECONDS = 2;
const MAX_HOOK_RESPONSE_BYTES = 1024 * 1024;

export interface StopContainersPorts {
  readonly runtime: ContainerRuntime;
  readonly http: HttpClient;
  readonly clock: Pick<Clock, "monotonicMs" | "sleep">;
  readonly report: (line: string) => void;
}

/**
 * Workloads need DNS, the pod network and their storage drivers while they exit. CRI does not expose a pod's priority,
 * so such pods are recognized by the conventional name of their namespace.
 */
const isSystemContainer = ({ namespace }: PodContainer): boolean => namespace.endsWith("-system");

export async function stopContainers(ports: StopContainersPorts): Promise<Result<void, AppError>> {
  const { runtime, clock, report } = ports;
  const wait = { intervalMs: 200, timeoutMs: RUNTIME_START_TIMEOUT_MS };
  const listed = await pollUntil(clock, wait, runtime.listRunningContainers, (result) => result.ok);
  if (!listed.ok) return fail("containerd", "failed to list the containers", { cause: listed.error });
  for (const round of ["workload", "system"] as const) {
    const containers = listed.value.filter((container) => isSystemContainer(container) === (round === "system"));
    if (containers.length > 0) report(`stopping ${round} containers: ${containers.length}`);
    await Promise.all(containers.map((container) => stopContainer(ports, container, GRACE_LIMIT_SECONDS[round])));
  }
  return ok(undefined);
}

async function stopContainer(ports: StopContainersPorts, container: PodContainer, limitSeconds: number): Promise<void> {
  const { runtime, clock, report } = ports;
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
}

async function runPreStopHook(
  { runtime, http, clock }: StopContainersPorts,
  { id, sandboxId, preStop: hook }: PodContainer,
  timeoutSeconds: number,
): Promise<Result<unknown, AppError>> {
  if (hook === undefined) return ok(undefined);
  if (hook.kind === "exec") return runtime.exec(id, hook.command, timeoutSeconds);
  if (hook.kind === "sleep") return ok(await clock.sleep(Math.min(hook.seconds, timeoutSeconds) * 1000));
  const address = hook.host === undefined ? await runtime.readPodAddress(sandboxId) : ok(hook.host);
  if (!address.ok) return address;
  const host = address.value.includes(":") ? `[${address.value}]` : address.value || "127.0.0.1";
  return http({
    url: `${hook.scheme}://${host}:${hook.port}${hook.path}`,
    headers: hook.headers,
    timeoutMs: timeoutSeconds * 1000,
    maxBytes: MAX_HOOK_RESPONSE_BYTES,
    // The kubelet does not verify a hook's certificate either, and the response is not used.
    isPinned: true,
  });
}
