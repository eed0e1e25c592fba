/** Probes the APIs of a site while a pod tries to starve them. */
import type { RealK0sSite } from "./site.ts";
import type { SiteMachine } from "./vm-machine.ts";

const PAUSE_MS = 2000;

export interface ProbeResults {
  readonly rounds: number;
  /** The output of each request that failed or timed out. */
  readonly failures: readonly string[];
}

/**
 * Requests the machine's status and the health of etcd and the kubelet, until `work` is done. The kubelet is asked
 * directly, because the API server reaches it through konnectivity, which is a pod and so is not protected.
 */
export async function probeDuring(
  site: RealK0sSite,
  { name, address }: SiteMachine,
  work: () => Promise<unknown>,
): Promise<ProbeResults> {
  const kubelet = [`--server=https://${address}:10250`, "--insecure-skip-tls-verify", "--request-timeout=30s"];
  const probes = [
    () => site.lab.operator.must(["status", name]),
    () => site.kubectl(["get", "--raw", "/readyz/etcd"]),
    () => site.kubectl([...kubelet, "get", "--raw", "/healthz"]),
  ];
  const failures: string[] = [];
  const done = new AbortController();
  let rounds = 0;
  async function probe(): Promise<void> {
    for (; !done.signal.aborted; rounds += 1) {
      for (const each of probes) await each().catch((error: unknown) => failures.push(String(error)));
      await Bun.sleep(PAUSE_MS);
    }
  }
  await Promise.all([probe(), work().finally(() => done.abort())]);
  return { rounds, failures };
}
