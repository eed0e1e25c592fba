/** Finds out what a host in a network namespace can reach. */
import { join } from "node:path";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";

export const PROBE_COMMAND = [process.execPath, join(import.meta.dir, "probe.main.ts")];

export const listTargets = (protocol: "tcp" | "udp", address: string, ports: readonly number[]): readonly string[] =>
  ports.map((port) => `${protocol} ${address} ${port}`);

/** Returns the targets that respond to the host that `enter` leads to, in the order given. */
export async function findReachable(enter: readonly string[], targets: readonly string[]): Promise<readonly string[]> {
  return JSON.parse(await runProgramOrThrow([...enter, ...PROBE_COMMAND, ...targets])) as readonly string[];
}
