/** cctl as a program of its own, whatever its file is called: what `./dev package` builds, for Bun and for Node. */
import { runProcess } from "../lib/host/process.ts";

await runProcess("cctl", async (argv, io) => (await import("./cctl.main.ts")).cctl(argv, io));
