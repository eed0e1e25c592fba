/** Runs on a node, and holds a pause until the test creates the file `finish` in the working directory. */
import { existsSync, writeFileSync } from "node:fs";
import { withPodsPaused } from "../../../k0s/pods/pause.ts";
import { trackWrittenFiles } from "../../../k0s/pods/recent-writes.ts";
import { formatError } from "../../../lib/core/app-error.ts";
import { createRealHost } from "../../../lib/host/real.ts";

const [directory = "", mode] = process.argv.slice(2);
const host = createRealHost();
const mark = await trackWrittenFiles(host, directory);
if (!mark.ok) throw new Error(formatError(mark.error));
// Except when this process stalls, the limit is longer than any test waits, so it cannot be what resumes the pods.
const timeoutMs = mode === "stall" ? 1000 : 900_000;
const result = await withPodsPaused(host, { directory, timeoutMs }, async (signal) => {
  writeFileSync("paused", "paused");
  if (mode === "stall") process.kill(process.pid, "SIGSTOP");
  while (!signal.aborted && !existsSync("finish")) await Bun.sleep(50);
  return mark.value(signal);
});
writeFileSync("result", result.ok ? "ok" : formatError(result.error));
