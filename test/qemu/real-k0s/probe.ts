/** Probes the APIs of a site while a pod tries to starve them. */
import type { RealK0sSite } from "./site.ts";

const PAUSE_MS = 2000;

export interface ProbeResults {
  readonly rounds: number;
  /** The output of each request that failed or timed out. */
  readonly failures: readonly string[];
}

/** Requests the machine's status, and its kubelet's health through the API server, until `work` is done. */
export async function probeDuring(
  site: RealK0sSite,
  name: string,
  work: () => Promise<unknown>,
): Promise<ProbeResults> {
  const probes = [
    () => site.lab.operator.must(["status", name]),
    () => site.kubectl(["get", "--raw", "/readyz/etcd"]),
    () => site.kubectl(["get", "--raw", `/api/v1/nodes/${name}/proxy/healthz`, "--request-timeout=30s"]),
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
