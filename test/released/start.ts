/** Starts this release on a node of an earlier one. */
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { recoverInterruptedChanges } from "../../supervisor/operations/startup-recovery.ts";
import { type ConfigStatus, createConfigStatusReader } from "../../supervisor/status/config-status.ts";
import type { ReleasedNode } from "./node.ts";

/** Runs the startup steps of `corium serve` that precede the start of k0s. */
export async function start({ gate }: ReleasedNode): Promise<unknown> {
  const recoveryDependencies = {
    ...gate,
    paths: gate.paths as Parameters<typeof recoverInterruptedChanges>[0]["paths"],
    emit: () => undefined,
  };
  await recoverInterruptedChanges(recoveryDependencies, new AbortController().signal);
  return rerenderIfNeeded(gate);
}

export async function readConfigStatus(node: ReleasedNode, k0sVersion = "v1.36.3+k0s.2"): Promise<ConfigStatus> {
  const baseline = node.state.baseline.get();
  const readStatus = createConfigStatusReader({
    host: node.fake,
    paths: { config: "/etc/corium/config.yaml" },
    state: node.state,
  });
  return readStatus({
    hostname: baseline?.hostname ?? "",
    k0sVersion,
    addresses: Object.values(baseline?.addresses ?? {}),
    arrays: [],
    mounts: [],
    links: [],
  });
}
