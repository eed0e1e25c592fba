/** Starts a server to benchmark and reads its peak memory from /proc. */
import { readFileSync, writeFileSync } from "node:fs";

export interface MeasuredServer {
  /** Returns the peak resident memory since the last `forgetPeak`. */
  readonly peakMiB: () => number;
  readonly forgetPeak: () => void;
}

/** Starts the server and resolves once it is listening. The server exits when the namespace is torn down. */
export async function startMeasuredServer(
  argv: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<MeasuredServer> {
  const { pid, stderr } = Bun.spawn([...argv], { env, stdout: "ignore", stderr: "pipe" });
  await new Promise<void>((resolve, reject) => {
    void (async () => {
      for await (const chunk of stderr) {
        if (Buffer.from(chunk).includes("listening on port")) resolve();
        else process.stderr.write(chunk);
      }
      reject(new Error(`${argv[0]} has ended`));
    })();
  });
  return {
    peakMiB: () => Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024,
    forgetPeak: () => writeFileSync(`/proc/${pid}/clear_refs`, "5"),
  };
}
