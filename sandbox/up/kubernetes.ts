/** Queries Kubernetes on the `./dev up` VM from the host, with the kubectl that is built into the real k0s. */
import { join } from "node:path";
import { DEV_UP_DIRECTORY, type DevVm } from "./machine.ts";
import { DEV_UP_CCTL_PATH, runDevCommand, waitWithProgress } from "./progress.ts";

export const DEV_UP_KUBECONFIG = join(DEV_UP_DIRECTORY, "kubeconfig");
const LIMIT_SECONDS = 900;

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
    "--server",
    server,
    "--to",
    DEV_UP_KUBECONFIG,
    "--force",
  ]);
  if (exported.status !== 0) return `failed to get a kubeconfig: cctl exited with ${exported.status}`;
  const deadlineMs = performance.now() + LIMIT_SECONDS * 1000;
  const waitForRegistration = async (): Promise<string> => {
    for (;;) {
      const result = await runDevCommand(
        [program, "kubectl", "--kubeconfig", DEV_UP_KUBECONFIG, "get", "nodes"],
        "quiet",
      );
      // Until a node has registered, kubectl prints nothing, not even the table header.
      if (result.status === 0 && result.out.trim() !== "") return result.out;
      if (performance.now() > deadlineMs)
        return `no node registered after ${LIMIT_SECONDS} s; kubectl exited with ${result.status}`;
      await Bun.sleep(4_000);
    }
  };
  return waitWithProgress("the node to register with Kubernetes", LIMIT_SECONDS, waitForRegistration(), () => "");
}
