/** Starts and queries the network boot server of server.main.ts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import type { NetbootMachine } from "../../cctl/netboot/model.ts";

export interface NetbootProcessOptions {
  readonly image: string;
  readonly interfaceName: string;
  /** Building the overlay fails for a machine without `overlayBase64`. */
  readonly machines: readonly (NetbootMachine & { readonly overlayBase64?: string; readonly prefersDisk?: boolean })[];
}

export interface NetbootProcessState {
  readonly reports: readonly string[];
  readonly unknownMacs: readonly string[];
  readonly failure: string | undefined;
  readonly machines: Readonly<Record<string, { readonly stage: string; readonly addresses: readonly string[] }>>;
}

export interface NetbootProcess extends AsyncDisposable {
  readonly pid: number;
  state(): Promise<NetbootProcessState>;
  kill(): Promise<void>;
}

export const NETBOOT_SERVER_SOURCE = join(import.meta.dir, "server.main.ts");

/** Resolves when the server is serving. If it fails to start, the promise is rejected with its error. */
export async function startNetbootProcess(
  prefix: readonly string[],
  options: NetbootProcessOptions,
  program: readonly string[] = [process.execPath, NETBOOT_SERVER_SOURCE],
): Promise<NetbootProcess> {
  const [first, ...args] = [...prefix, ...program, JSON.stringify(options)];
  const child = spawn(first, args);
  child.stdin.on("error", () => undefined);
  const [exited, stderr] = [once(child, "close"), text(child.stderr)];
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const state = async (): Promise<NetbootProcessState> => {
    child.stdin.write("\n");
    const line = await lines.next();
    if (line.done === true) throw new Error(await stderr);
    return JSON.parse(line.value) as NetbootProcessState;
  };
  await state();
  return {
    pid: child.pid ?? 0,
    state,
    kill: async () => {
      child.kill("SIGKILL");
      await exited;
    },
    [Symbol.asyncDispose]: async () => {
      child.stdin.end();
      await exited;
    },
  };
}
