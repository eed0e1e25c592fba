/**
 * Finds the kubelet's repeated failures in k0s's journal. k0s restarts its kubelet forever and stays active, and a pod
 * whose sandbox fails stays in `ContainerCreating`, so neither systemd nor the pod's status shows the cause.
 */
import { parseK0sLogLine } from "../log-line.ts";

export interface KubeletFailures {
  /** Why the kubelet last exited, if it keeps exiting. */
  readonly exit?: string;
  /** The last error of each pod whose sandbox keeps failing, by `NAMESPACE/NAME`. */
  readonly sandboxes: ReadonlyMap<string, string>;
}

const MIN_REPEATS = 2;
const MAX_REASON_LENGTH = 400;
const EXITED = /^Process terminated unexpectedly: (.+)/;
const FATAL = /^(?:command failed|Failed to start \w+) err="(.+)"$|^(?:Error|panic|fatal error): (.+)/s;
const SANDBOX_FAILED = /^Failed to create sandbox for pod err="(.+)" pod="([^"]+)"/s;

export function findKubeletFailures(journal: readonly string[]): KubeletFailures {
  const exits: string[] = [];
  const sandboxErrors = new Map<string, readonly string[]>();
  let fatal: string | undefined;
  for (const message of journal.filter((line) => line.includes("component=kubelet"))) {
    const { text } = parseK0sLogLine({ unit: "k0sworker.service", message });
    const [, error, panic] = FATAL.exec(text) ?? [];
    fatal = error ?? panic ?? fatal;
    const [, status] = EXITED.exec(text) ?? [];
    if (status !== undefined) {
      exits.push(fatal ?? status);
      fatal = undefined;
    }
    const [, reason = "", pod] = SANDBOX_FAILED.exec(text) ?? [];
    if (pod !== undefined) sandboxErrors.set(pod, [...(sandboxErrors.get(pod) ?? []), reason]);
  }
  const repeated = [...sandboxErrors].filter(([, reasons]) => reasons.length >= MIN_REPEATS);
  return {
    ...(exits.length >= MIN_REPEATS && { exit: shortenReason(exits.at(-1)) }),
    sandboxes: new Map(repeated.map(([pod, reasons]) => [pod, shortenReason(reasons.at(-1))])),
  };
}

/** Drops gRPC's prefix, and the sandbox's ID, which changes with each attempt. */
const shortenReason = (reason = ""): string =>
  reason
    .replaceAll('\\"', '"')
    .replaceAll(/rpc error: code = \w+ desc = | "[0-9a-f]{64}"/g, "")
    .replaceAll(/[0-9a-f]{64}/g, "ID")
    .slice(0, MAX_REASON_LENGTH);
