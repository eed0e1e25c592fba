/** Runs the operator's commands on the laptop of a test LAN. */
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { VM_LOG_DIRECTORY } from "../../../sandbox/qemu/vm.ts";
import type { TestLan } from "../../netboot/lan.ts";
import { pathWithKubernetesTools } from "../../runner/needs.ts";

/** The LAN's directory is the home directory. The output is also logged beside the VMs' consoles, as it arrives. */
export async function runOnLaptop(
  { laptop, directory }: TestLan,
  logName: string,
  argv: readonly string[],
): Promise<{ readonly exitCode: number; readonly output: string }> {
  mkdirSync(VM_LOG_DIRECTORY, { recursive: true });
  const log = join(VM_LOG_DIRECTORY, `${logName}-${process.pid}.cctl.log`);
  appendFileSync(log, `$ ${argv.join(" ")}\n`);
  const child = Bun.spawn([...laptop, "setpriv", "--pdeathsig", "KILL", ...argv], {
    cwd: directory,
    env: { HOME: directory, PATH: pathWithKubernetesTools },
    stderr: "pipe",
  });
  let output = "";
  const record = async (stream: AsyncIterable<Uint8Array>): Promise<void> => {
    for await (const chunk of stream) {
      appendFileSync(log, chunk);
      output += Buffer.from(chunk).toString();
    }
  };
  await Promise.all([record(child.stdout), record(child.stderr)]);
  return { exitCode: await child.exited, output };
}
