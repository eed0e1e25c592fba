/** A server under measurement, and what the kernel says of it. */
import { readFileSync, writeFileSync } from "node:fs";

export interface Server {
  /** With all its threads, without the programs that it starts. */
  readonly processorMs: () => number;
  /** `own` is the part of the resident set that is no page of a file. */
  readonly memoryMiB: () => { readonly resident: number; readonly own: number; readonly peak: number };
  readonly forgetPeak: () => void;
}

const TICK_MS = 10;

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
    processorMs() {
      const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
      return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
    },
    memoryMiB() {
      const status = readFileSync(`/proc/${pid}/status`, "utf8");
      const of = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(status)?.[1]) / 1024;
      return { resident: of("VmRSS"), own: of("RssAnon"), peak: of("VmHWM") };
    },
    forgetPeak: () => writeFileSync(`/proc/${pid}/clear_refs`, "5"),
  };
}
