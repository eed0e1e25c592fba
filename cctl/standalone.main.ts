/**
 * Entry point of the standalone cctl, which runs under any file name. `./dev package` builds it for Bun and for
 * Node.js.
 */
import { installNodePolyfills } from "../lib/host/node-polyfills.ts";
import { runCommandAndExit } from "../lib/host/process.ts";

installNodePolyfills();
await runCommandAndExit("cctl", async (argv, io) => (await import("./cctl.main.ts")).cctl(argv, io));
