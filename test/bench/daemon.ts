import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { compileBinary } from "../../iso/compile.ts";
import type { Benchmark } from "./model.ts";

/**
 * The daemon gets its own mount, network, PID and UTS namespaces, so that it runs as on a node and cannot affect this
 * machine.
 */
const NAMESPACE_FLAGS = ["--mount", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"];

export const daemonBenchmark: Benchmark = {
  name: "daemon",
  title: "peak resident memory of corium serve under large requests",
  async run() {
    if (Bun.which("unshare") === null || Bun.which("ip") === null) return ["not measured: it needs unshare and ip"];
    const directory = mkdtempSync(join(tmpdir(), "corium-bench-"));
    try {
      compileBinary(join(import.meta.dir, "../../main.ts"), join(directory, "corium"), "0.0.0-bench");
      const asRoot = process.getuid?.() === 0 ? [] : ["--map-root-user"];
      const measure = [process.execPath, join(import.meta.dir, "daemon/measure.main.ts"), directory];
      const child = Bun.spawn(["unshare", ...asRoot, ...NAMESPACE_FLAGS, ...measure], {
        env: { PATH: `${process.env["PATH"] ?? ""}:/usr/sbin` },
        stdout: "pipe",
        stderr: "inherit",
      });
      const lines = (await child.stdout.text()).trimEnd().split("\n");
      if ((await child.exited) !== 0) throw new Error(`the measurement failed after:\n${lines.join("\n")}`);
      return lines;
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
};
