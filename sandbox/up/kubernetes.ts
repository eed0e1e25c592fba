/** The Kubernetes on the machine of `./dev up`, asked from here with the kubectl that the real k0s brings along. */
import { join } from "node:path";
import { folder, type Machine } from "./machine.ts";
import { cctl, run, waitFor } from "./progress.ts";

export const kubeconfig = join(folder, "kubeconfig");
const LIMIT_SECONDS = 900;

/** Its nodes, as kubectl shows them, or why not: the machine runs on all the same. Undefined on the stand-in. */
export async function showNodes({ k0s, kubePort }: Machine): Promise<string | undefined> {
  const { program } = k0s;
  if (program === undefined) return undefined;
  const server = `127.0.0.1:${kubePort}`;
  const got = await run([cctl, "kubeconfig", "node1", "--server", server, "--to", kubeconfig, "--force"]);
  if (got.status !== 0) return `no kubeconfig was to be had: cctl exited with ${got.status}`;
  const untilMs = performance.now() + LIMIT_SECONDS * 1000;
  const registered = async (): Promise<string> => {
    for (;;) {
      const ran = await run([program, "kubectl", "--kubeconfig", kubeconfig, "get", "nodes"], "quiet");
      // Without a node the table has not even a head.
      if (ran.status === 0 && ran.out.trim() !== "") return ran.out;
      if (performance.now() > untilMs) return `none after ${LIMIT_SECONDS} s; kubectl exited with ${ran.status}`;
      await Bun.sleep(4_000);
    }
  };
  return waitFor("its node in the cluster", LIMIT_SECONDS, registered(), () => "");
}
