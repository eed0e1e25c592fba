/** Reads a k0s ClusterConfig, applies its defaults, and validates it. */
import { existsSync, readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { parseDocument, stringify } from "yaml";
import { validateSimClusterSpec } from "./config-rules.ts";
import { valueAtPath, listAtPath, stringAtPath } from "./config-values.ts";
import { GO_DURATION_PATTERN } from "./flags.ts";
import { clusterConfigSchema, decodeLikeGo, isRecord } from "./schema.ts";
import { resolveUnderSimRoot, SimError } from "./simulator.ts";

export type SimJsonObject = Record<string, unknown>;

export interface SimChartConfig {
  readonly name: string;
  readonly chartname: string;
  readonly namespace: string;
  readonly version?: string;
  readonly values?: string;
  readonly timeout?: string;
  readonly forceUpgrade?: boolean;
}

export interface SimHelmRepository {
  readonly name: string;
  readonly url: string;
  readonly username?: string;
  readonly password?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyfile?: string;
  readonly insecure?: boolean;
}

export interface SimClusterConfig {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly spec: SimJsonObject;
}

/**
 * Returns the first IPv4 address that is not on loopback or on an interface that k0s skips. k0s does not skip docker0
 * or virbr0.
 */
export function findFirstPublicAddress(): string | undefined {
  for (const [name, addresses] of Object.entries(networkInterfaces())) {
    if (/^(?:vxlan\.calico|kube-bridge|dummyvip0|veth|cali)/.test(name)) continue;
    const found = addresses?.find((address) => address.family === "IPv4" && !address.internal);
    if (found !== undefined) return found.address;
  }
  return undefined;
}

export interface SimConfigLoadOptions {
  readonly path: string;
  /** Uses the built-in configuration and reads no file. */
  readonly isDefaults?: boolean;
  readonly isSingle?: boolean;
  readonly dataDir?: string;
  readonly featureGates?: string;
  /** The command's error prefixes for an unreadable and for an invalid configuration. */
  readonly failing?: { readonly unread: string; readonly invalid: string };
}

/** The configuration error prefixes of the k0s commands that run or install a node. */
export const NODE_CONFIG_ERROR_PREFIXES = { unread: "failed to load node config: ", invalid: "invalid node config: " };

/**
 * Reads the configuration file. Returns undefined if the default file is missing, which selects the built-in
 * configuration. Any other missing file is an error.
 */
export async function readSimConfigText(path: string): Promise<string | undefined> {
  if (path === "-") return await Bun.stdin.text();
  if (existsSync(resolveUnderSimRoot(path))) return readFileSync(resolveUnderSimRoot(path), "utf8");
  if (path === "/etc/k0s/k0s.yaml") return undefined;
  throw new SimError(`open ${path}: no such file or directory`);
}

export async function loadSimConfig(options: SimConfigLoadOptions): Promise<SimClusterConfig> {
  const { unread, invalid } = options.failing ?? { unread: "", invalid: "" };
  try {
    const text = options.isDefaults === true ? "" : await readSimConfigText(options.path);
    const { config, problems } = parseSimConfig(text ?? "", options);
    if (problems.length === 0) return config;
    throw new InvalidConfigError(`${invalid}${problems.join("\n")}`);
  } catch (error) {
    if (!(error instanceof SimError) || error instanceof InvalidConfigError) throw error;
    throw new SimError(`${unread}${error.message}`);
  }
}

class InvalidConfigError extends SimError {}

/** sigs.k8s.io/yaml reads YAML 1.1: yes, no, on and off are booleans; a key given twice is an error. */
function parseYaml(text: string): unknown {
  const document = parseDocument(text, { version: "1.1", uniqueKeys: true, merge: true });
  const error = document.errors[0];
  if (error !== undefined) {
    const lines = text.slice(0, error.pos[0]).split("\n");
    const key = /^\s*([^:]+):/.exec(text.split("\n")[lines.length - 1] ?? "")?.[1] ?? "";
    const detail =
      error.code === "DUPLICATE_KEY"
        ? `unmarshal errors:\n  line ${lines.length}: key ${JSON.stringify(key)} already set in map`
        : `line ${lines.length}: ${error.message.split("\n")[0] ?? ""}`;
    throw new SimError(`error converting YAML to JSON: yaml: ${detail}`);
  }
  return document.toJS({ maxAliasCount: 100 });
}

export function parseSimConfig(
  text: string,
  options: Omit<SimConfigLoadOptions, "path">,
): { readonly config: SimClusterConfig; readonly problems: readonly string[] } {
  const raw = parseYaml(text);
  const problems: string[] = [];
  if (raw !== null && raw !== undefined && !isRecord(raw))
    throw new SimError(
      `error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ${Array.isArray(raw) ? "array" : typeof raw} into Go value of type v1beta1.config`,
    );
  const userConfig = (decodeLikeGo(raw ?? {}, clusterConfigSchema, "", problems) ?? {}) as SimJsonObject;
  const [problem] = problems;
  // k0s tolerates `podSecurityPolicy`, a field from old releases. It panics on the legacy field `interval`, because it
  // reads an error that it has just discarded.
  if (problem?.includes('unknown field "interval"') === true)
    throw new Error("runtime error: invalid memory address or nil pointer dereference");
  if (problem !== undefined && !problem.includes('unknown field "podSecurityPolicy"'))
    throw new SimError(`error unmarshaling JSON: while decoding JSON: ${problem}`);
  for (const { timeout } of listAtPath(userConfig, "spec", "extensions", "helm", "charts") as readonly SimChartConfig[])
    if (typeof timeout === "string" && !GO_DURATION_PATTERN.test(timeout))
      throw new SimError(`error unmarshaling JSON: while decoding JSON: time: invalid duration "${timeout}"`);
  const config = withDefaults(userConfig, options);
  return { config, problems: validateSimClusterSpec(config.spec, options.featureGates ?? "") };
}

function merge(base: unknown, override: unknown): unknown {
  if (!isRecord(base) || !isRecord(override)) return override === undefined ? base : override;
  const result: SimJsonObject = { ...base };
  for (const [key, value] of Object.entries(override)) result[key] = merge(base[key], value);
  return result;
}

function withDefaults(userConfig: SimJsonObject, options: Omit<SimConfigLoadOptions, "path">): SimClusterConfig {
  const address = findFirstPublicAddress() ?? "127.0.0.1";
  const isKine = options.isSingle === true && valueAtPath(userConfig, "spec", "storage") === undefined;
  const type = stringAtPath(userConfig, "spec", "storage", "type") || (isKine ? "kine" : "etcd");
  const storage =
    type === "kine"
      ? // k0s hard-codes the default directory here and ignores --data-dir.
        { type, kine: { dataSource: "sqlite:///var/lib/k0s/db/state.db?mode=rwc&_journal=WAL" } }
      : { type, etcd: { peerAddress: address } };
  const defaults: SimJsonObject = {
    apiVersion: "k0s.k0sproject.io/v1beta1",
    kind: "ClusterConfig",
    metadata: { name: "k0s", namespace: "kube-system" },
    spec: {
      api: {
        address,
        ca: { certificatesExpireAfter: "8760h0m0s", expiresAfter: "87600h0m0s" },
        k0sApiPort: 9443,
        port: 6443,
        sans: [],
      },
      controllerManager: {},
      extensions: { helm: { concurrencyLevel: 5 } },
      installConfig: {
        users: {
          etcdUser: "etcd",
          kineUser: "kube-apiserver",
          konnectivityUser: "konnectivity-server",
          kubeAPIserverUser: "kube-apiserver",
          kubeSchedulerUser: "kube-scheduler",
        },
      },
      konnectivity: { adminPort: 8133, agentPort: 8132 },
      network: {
        clusterDomain: "cluster.local",
        dualStack: { enabled: false },
        kubeProxy: { metricsBindAddress: "0.0.0.0:10249", mode: "iptables" },
        kuberouter: { autoMTU: true, hairpin: "Enabled", metricsPort: 8080 },
        nodeLocalLoadBalancing: { enabled: false, type: "EnvoyProxy" },
        podCIDR: "10.244.0.0/16",
        provider: "kuberouter",
        serviceCIDR: "10.96.0.0/12",
      },
      scheduler: {},
      storage,
      telemetry: { enabled: false },
    },
  };
  return merge(defaults, userConfig) as SimClusterConfig;
}

export const renderSortedYaml = (config: unknown): string => stringify(config, { sortMapEntries: true, lineWidth: 0 });

export const listConfiguredCharts = (config: SimClusterConfig): readonly SimChartConfig[] =>
  listAtPath(config, "spec", "extensions", "helm", "charts") as readonly SimChartConfig[];

export const listConfiguredRepositories = (config: SimClusterConfig): readonly SimHelmRepository[] =>
  listAtPath(config, "spec", "extensions", "helm", "repositories") as readonly SimHelmRepository[];
