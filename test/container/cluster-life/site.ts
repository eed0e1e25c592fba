/** A site whose cluster file is edited from one test to the next, as an operator would edit it. */
import { expect } from "bun:test";
import { eventually } from "../harness/eventually.ts";
import { renderVolumeChart } from "../harness/workload.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { CLUSTER_APPLY, type SharedBlocks, type Site, type SiteMachine } from "../cluster-file/site.ts";

/** cctl runs at 10.0.2.1, and forwarded ports connect from 10.0.2.2. */
export const FIREWALL = { operators: ["10.0.2.0/30"] };
const VOLUME_CONTENT = "order 1001";

export interface LifeSite extends Site {
  /** What the file says now. It starts without a virtual IP or an endpoint. */
  readonly file: { machines: readonly SiteMachine[]; blocks: SharedBlocks };
  /** Changes fields of one machine's entry. */
  readonly edit: (name: string, fields: Partial<SiteMachine>) => void;
  /** Writes the file and applies it. Throws if cctl fails. */
  readonly apply: (...flags: readonly string[]) => Promise<string>;
  /** Writes the file, and expects that applying it fails. Returns cctl's output. */
  readonly expectRefusal: (...flags: readonly string[]) => Promise<string>;
  /** Runs the last `cctl cluster apply` command that `output` suggests. Throws if it fails. */
  readonly followHint: (output: string) => Promise<string>;
}

export function createLifeSite(site: Site): LifeSite {
  const file: LifeSite["file"] = {
    machines: [],
    blocks: { all: { cluster: { name: "demo" }, firewall: FIREWALL }, controllers: { ha: undefined } },
  };
  const { operator } = site.lab;
  const write = (flags: readonly string[]): readonly string[] => {
    site.writeFile(file.machines, file.blocks);
    return [...CLUSTER_APPLY, "--yes", ...flags];
  };
  return {
    ...site,
    file,
    edit(name, fields) {
      file.machines = file.machines.map((machine) => (machine.name === name ? { ...machine, ...fields } : machine));
    },
    apply: (...flags) => runCctlOrThrow(operator, write(flags)),
    async expectRefusal(...flags) {
      const { exitCode, output } = await startCctl(operator, write(flags)).finished;
      expect([exitCode === 0, output]).toEqual([false, expect.stringContaining("nothing was changed on any node")]);
      return output;
    },
    followHint(output) {
      const hint = [...output.matchAll(/cctl (cluster apply -f [^`;\n]*)/g)].at(-1)?.[1];
      if (hint === undefined) throw new Error(`no hint names cctl cluster apply:\n${output}`);
      return runCctlOrThrow(operator, [...hint.split(" "), "--yes"]);
    },
  };
}

const inShopPod = (site: Site, controller: string, script: string): Promise<string> =>
  eventually("the pod with the volume to run a command", () =>
    site.node(controller).kubectl(["exec", "deployment/shop", "--", "sh", "-c", script]),
  );

/** Starts a pod that writes to a volume on the Node `nodeName`. The simulator runs no pods, so this needs a real k0s. */
export async function startPodWithVolume(site: Site, controller: string, nodeName: string): Promise<void> {
  // A new cluster may still lack its default namespace, and SQLite may be busy with the system's own objects.
  await eventually("the pod and its volume to be created", () =>
    site.node(controller).kubectl(["apply", "-f", "-"], `---\n${renderVolumeChart(nodeName)}`),
  );
  await writeToVolume(site, controller);
}

export async function writeToVolume(site: Site, controller: string): Promise<void> {
  await inShopPod(site, controller, `echo ${VOLUME_CONTENT} | tee /data/orders`);
}

export async function expectVolumeKept(site: Site, controller: string): Promise<void> {
  expect((await inShopPod(site, controller, "cat /data/orders; echo .")).trim()).toBe(`${VOLUME_CONTENT}\n.`);
}
