/** Queries Kubernetes on the `./dev up` VM from the host, with the kubectl that is built into the real k0s. */
import { join } from "node:path";
import { DEV_UP_DIRECTORY, type DevVm } from "./machine.ts";
import { StalledError } from "./monitor.ts";
import { DEV_UP_CCTL_PATH, runDevCommand, devUpMonitor } from "./progress.ts";

export const DEV_UP_KUBECONFIG = join(DEV_UP_DIRECTORY, "kubeconfig");
/** Each request takes CPU time from the starting node. */
const RETRY_MS = 10_000;

/**
 * Returns the output of `kubectl get nodes`, or the reason why it failed; a failure does not stop the VM. Returns
 * undefined with the simulator.
 */
export async function runKubectlGetNodes({ k0s, kubePort }: DevVm): Promise<string | undefined> {
  const { program } = k0s;
  if (program === undefined) return undefined;
  const server = `127.0.0.1:${kubePort}`;
  const exported = await runDevCommand([
    DEV_UP_CCTL_PATH,
    "kubeconfig",
    "node1",
    // The API server may not take writes yet, which a revocable key needs.
    "--emergency",
    "--server",
    server,
    "--to",
    DEV_UP_KUBECONFIG,
    "--force",
  ]);
  if (exported.status !== 0) return `failed to get a kubeconfig: cctl exited with ${exported.status}`;
  const argv = [program, "kubectl", "--kubeconfig", DEV_UP_KUBECONFIG, "--request-timeout=60s", "get", "nodes"];
  const what = "the node to register with Kubernetes";
  let hasResponded = false;
  const poll = async (): Promise<string | undefined> => {
    const { status, out } = await runDevCommand(argv, "quiet");
    hasResponded ||= status === 0;
    // Until a node has registered, kubectl prints nothing, not even the table header.
    if (status === 0 && out.trim() !== "") return out;
    await Bun.sleep(RETRY_MS);
    return undefined;
  };
  devUpMonitor.print(`waiting for ${what}`);
  const logHint = "see the log with `cctl logs node1 --unit k0scontroller`";
  return devUpMonitor
    .waitFor({ what, logHint, poll, readProgress: () => String(hasResponded) })
    .catch((error: unknown) => {
      if (error instanceof StalledError) return error.message;
      throw error;
    });
}
