/** Formats the summary that `./dev up` prints at the end, which names the k0s that the VM actually runs. */
import { REAL_KUBERNETES_HINT } from "./k0s.ts";
import type { DevVm } from "./machine.ts";

export interface DevUpSummary {
  readonly machine: Pick<DevVm, "apiPort" | "pid" | "k0s">;
  /** The output of `cctl status`. */
  readonly status: string;
  /** The output of `kubectl get nodes`. It is undefined with the simulator, which has no nodes worth showing. */
  readonly nodes: string | undefined;
  /** Paths and commands in the form that the user should type. */
  readonly paths: Readonly<Record<"store" | "cctl" | "document" | "kubectl", string>>;
}

export function formatDevUpSummary({ machine, status, nodes, paths }: DevUpSummary): string {
  const { store, cctl, document, kubectl } = paths;
  const cluster = nodes === undefined ? "" : `$ kubectl get nodes\n${nodes.trimEnd()}\n\n`;
  const pods = nodes === undefined ? "" : `  ${kubectl} get pods -A\n`;
  const hint = machine.k0s.program === undefined ? `Hint: ${REAL_KUBERNETES_HINT}.\n` : "";
  return `
${status}
${cluster}This machine runs ${machine.k0s.name}.
${hint}
Next:
  export CORIUM_DIR=${store}
  ${cctl} status node1
  ${cctl} operations node1
  ${cctl} diff node1 --file ${document}
${pods}  ./dev console          open the serial console (ctrl-] to exit)
  sudo ./dev up --stop   stop and delete the VM

The node's API is at 127.0.0.1:${machine.apiPort}; QEMU runs as process ${machine.pid}.
`;
}
