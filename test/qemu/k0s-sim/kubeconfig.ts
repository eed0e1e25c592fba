/** Simulates `k0s kubeconfig admin`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadSimConfig } from "./config.ts";
import { loadSimAdminKubeConfig, buildSimApiUrl, readSimRuntimeConfig } from "./runtime.ts";
import { resolveUnderSimRoot, SimError } from "./simulator.ts";

export async function runSimKubeconfigCommand(argv: readonly string[]): Promise<string> {
  const [verb = ""] = argv;
  if (verb !== "admin") throw new SimError(`unknown command "${verb}" for "k0s kubeconfig"`);
  const runtime = readSimRuntimeConfig();
  const config = await loadSimConfig({ path: runtime.configPath });
  const admin = loadSimAdminKubeConfig(runtime.dataDir);
  const text = readFileSync(join(resolveUnderSimRoot(runtime.dataDir), "pki/admin.conf"), "utf8");
  return text.replace(admin.server, buildSimApiUrl(config));
}
