/** The runtime configuration that a running k0s writes for its other commands, and the URLs of its APIs. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { dirname, join } from "node:path";
import { parseSimKubeConfig, type SimKubeConfig } from "./api-client.ts";
import type { SimClusterConfig } from "./config.ts";
import { numberAtPath, stringAtPath } from "./config-values.ts";
import { resolveUnderSimRoot, SimError } from "./simulator.ts";

export interface SimRuntimeConfig {
  readonly dataDir: string;
  readonly configPath: string;
  readonly pid: number;
}

const PATH = "/run/k0s/k0s.yaml";

export function writeSimRuntimeConfig(runtime: SimRuntimeConfig): void {
  mkdirSync(dirname(resolveUnderSimRoot(PATH)), { recursive: true });
  writeFileSync(resolveUnderSimRoot(PATH), `${JSON.stringify(runtime)}\n`, { mode: 0o600 });
}

export const removeSimRuntimeConfig = (): void => {
  rmSync(resolveUnderSimRoot(PATH), { force: true });
};

/** Reads the runtime configuration. While k0s runs, its commands use these settings and ignore their flags. */
export function readSimRuntimeConfig(): SimRuntimeConfig {
  const defaults = { dataDir: "/var/lib/k0s", configPath: "/etc/k0s/k0s.yaml", pid: 0 };
  return existsSync(resolveUnderSimRoot(PATH))
    ? { ...defaults, ...(JSON.parse(readFileSync(resolveUnderSimRoot(PATH), "utf8")) as Partial<SimRuntimeConfig>) }
    : defaults;
}

export const doesPidExist = (pid: number): boolean => pid > 0 && existsSync(`/proc/${pid}`);

const hostOf = (address: string): string => (isIP(address) === 6 ? `[${address}]` : address);

/** The port of an externalAddress overrides the ports of both the Kubernetes API and the join API. */
function url(config: SimClusterConfig, port: number): string {
  const external = stringAtPath(config, "spec", "api", "externalAddress");
  if (/^(?:\[.*\]|[^:]+):\d+$/.test(external)) return `https://${external}`;
  return `https://${hostOf(external === "" ? stringAtPath(config, "spec", "api", "address") : external)}:${port}`;
}

export const buildSimApiUrl = (config: SimClusterConfig): string =>
  url(config, numberAtPath(config, 6443, "spec", "api", "port"));

export const buildSimJoinApiUrl = (config: SimClusterConfig): string =>
  url(config, numberAtPath(config, 9443, "spec", "api", "k0sApiPort"));

export function loadSimAdminKubeConfig(dataDir: string): SimKubeConfig {
  const path = join(resolveUnderSimRoot(dataDir), "pki/admin.conf");
  if (!existsSync(path))
    throw new SimError(
      `failed to read admin config, is the control plane initialized on this node? open ${path}: no such file or directory`,
    );
  const config = parseSimKubeConfig(readFileSync(path, "utf8"));
  // Tests that run several controllers on one host override the address, because those do not listen on localhost.
  const server = process.env["K0S_SIM_API"];
  return server === undefined ? config : { ...config, server };
}
