/** Runs one command and records the CPU and memory that it and the nodes' daemons use. */
import { statfsSync, writeFileSync } from "node:fs";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { readChildPids, readFileOrEmpty } from "../../../sandbox/container/process.ts";

const SAMPLE_MS = 100;
const TICK_MS = 10;
const TMPFS = ["/run", "/tmp", "/dev/shm"];

export interface ResourceUsage {
  readonly peakBytes: number;
  readonly cpuMs: number;
}

export interface CommandMeasurement extends ResourceUsage {
  readonly startedAtMs: number;
  readonly wallMs: number;
  /** The usage of each node's daemon. The peak includes the growth of the node's tmpfs. */
  readonly daemons: readonly ResourceUsage[];
}

const peakOf = (pid: number): number =>
  1024 * Number(/^VmHWM:\s+(\d+)/m.exec(readFileOrEmpty(`/proc/${pid}/status`) ?? "")?.[1] ?? 0);

function cpuMsOf(pid: number): number {
  const fields = readFileOrEmpty(`/proc/${pid}/stat`)?.split(") ")[1]?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}

function watchDaemon(node: ContainerNode): { readonly sample: () => void; readonly usage: () => ResourceUsage } {
  const init = node.initPid() ?? 0;
  const pid = readChildPids(init).find((each) => readFileOrEmpty(`/proc/${each}/cmdline`)?.includes("corium\0serve"));
  if (pid === undefined) throw new Error(`the daemon of ${node.name} is not running`);
  const tmpfsBytes = (): number =>
    TMPFS.map((path) => statfsSync(`/proc/${init}/root${path}`)).reduce(
      (sum, { blocks, bfree, bsize }) => sum + (blocks - bfree) * bsize,
      0,
    );
  // This resets VmHWM to the present resident set.
  writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const [cpuBefore, tmpfsBefore] = [cpuMsOf(pid), tmpfsBytes()];
  let grownBytes = 0;
  return {
    sample: () => void (grownBytes = Math.max(grownBytes, tmpfsBytes() - tmpfsBefore)),
    usage: () => ({ peakBytes: peakOf(pid) + grownBytes, cpuMs: cpuMsOf(pid) - cpuBefore }),
  };
}

export async function measureCommand(
  argv: readonly string[],
  options: { readonly cwd: string; readonly env?: Readonly<Record<string, string>> },
  nodes: readonly ContainerNode[] = [],
): Promise<CommandMeasurement> {
  const daemons = nodes.map(watchDaemon);
  const startedAtMs = Date.now();
  const child = Bun.spawn([...argv], { ...options, stdin: "ignore", stdout: "ignore", stderr: "pipe" });
  // Sample the peak, because the kernel's maximum for a child includes the memory of this process, from which it was
  // forked.
  let peakBytes = 0;
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, peakOf(child.pid));
    for (const { sample } of daemons) sample();
  }, SAMPLE_MS);
  const [stderr, exitCode] = await Promise.all([child.stderr.text(), child.exited]);
  clearInterval(sampler);
  if (exitCode !== 0) throw new Error(`${argv.join(" ")}: exit status ${exitCode}\n${stderr}`);
  const cpuMs = Number(child.resourceUsage()?.cpuTime.total) / 1000;
  const wallMs = Date.now() - startedAtMs;
  return { startedAtMs, wallMs, cpuMs, peakBytes, daemons: daemons.map(({ usage }) => usage()) };
}
