/** A cluster of the model that cctl has created, for tests of one case. */
import { APPLY_COMMAND, type ClusterFile, type Entry, createClusterFile, writeClusterFile } from "./cluster-file.ts";
import type { Machine } from "./cluster.ts";
import { listViolations } from "./invariants.ts";
import { type ChooseFault, type ProcessResult, type Site, createSite, enrollMachines, runProcess } from "./process.ts";

export interface RunningCluster extends Site {
  readonly file: ClusterFile;
  /** Returns the latest machine of this name. */
  readonly machine: (name: string) => Machine;
  readonly deleteFromFile: (name: string) => void;
  /** Applies the file as it is now. Throws if the run breaks an invariant. */
  readonly apply: (flags?: string, chooseFault?: ChooseFault) => Promise<ProcessResult>;
}

/** The machines are named m1, m2 and so on, the controllers first. */
export async function createRunningCluster(
  { controllers = 1, workers = 0, hasMesh = false, hasVip = false },
  hooks: Pick<Site, "onReply"> = {},
): Promise<RunningCluster> {
  const site = { ...(await createSite()), ...hooks };
  const { cluster } = site;
  const names = Array.from({ length: controllers + workers }, (_, at) => `m${at + 1}`);
  const machines = await enrollMachines(site, names);
  const entries = machines.map((machine, at): Entry => ({ machine, role: at < controllers ? "controller" : "worker" }));
  const file = createClusterFile(entries, { hasMesh, hasVip });
  const apply: RunningCluster["apply"] = async (flags, chooseFault) => {
    const command = `${APPLY_COMMAND} ${flags ?? ""}`.trim();
    writeClusterFile(site, file);
    const result = await runProcess(site, `${command} --yes`, chooseFault);
    const violations = listViolations({ ...result, command, cluster, file });
    if (violations.length > 0) throw new Error([result.output, ...violations].join("\n"));
    return result;
  };
  const created = await apply();
  if (created.status !== 0) throw new Error(created.output);
  return {
    ...site,
    file,
    apply,
    machine(name) {
      const found = cluster.machines.findLast((machine) => machine.name === name);
      if (found === undefined) throw new Error(`no machine ${name}`);
      return found;
    },
    deleteFromFile: (name) => void (file.entries = file.entries.filter(({ machine }) => machine.name !== name)),
  };
}
