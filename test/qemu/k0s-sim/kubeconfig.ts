/** Simulates `k0s kubeconfig admin`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "./config.ts";
import { adminConfig, apiUrl, readRuntime } from "./runtime.ts";
import { rooted, SimError } from "./stand-in.ts";

export async function kubeconfigCommand(argv: readonly string[]): Promise<string> {
  const [verb = ""] = argv;
  if (verb !== "admin") throw new SimError(`unknown command "${verb}" for "k0s kubeconfig"`);
  const runtime = readRuntime();
  const config = await loadConfig({ path: runtime.configPath });
  const admin = adminConfig(runtime.dataDir);
  const text = readFileSync(join(rooted(runtime.dataDir), "pki/admin.conf"), "utf8");
  return text.replace(admin.server, apiUrl(config));
}
