/** A server under measurement, and what the kernel says of it. */
import { readFileSync, writeFileSync } from "node:fs";

export interface Server {
  /** The largest resident set since `forgetPeak`. */
  readonly peakMiB: () => number;
  readonly forgetPeak: () => void;
}

/** Resolves when it listens. Ends with the namespace. */
export async function startServer(argv: readonly string[], env: Readonly<Record<string, string>>): Promise<Server> {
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
