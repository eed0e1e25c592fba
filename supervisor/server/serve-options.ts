/** Parses the arguments of `corium serve` and checks its environment. */
import { DAEMON_ENVIRONMENT } from "../../lib/core/daemon-environment.ts";
import { nodePaths, type NodePaths } from "../../lib/core/paths.ts";
import { parseArguments } from "../../lib/core/arguments.ts";
import { API_PORT } from "../../api/wire.ts";

/**
 * Each of these variables changes how TLS, the runtime or the loader behave, and could bypass the daemon's own checks.
 */
const FORBIDDEN_ENVIRONMENT = /^(NODE_TLS_REJECT_UNAUTHORIZED|NODE_OPTIONS|NODE_EXTRA_CA_CERTS|SSLKEYLOGFILE|BUN_.*)$/;
/**
 * The first only selects between the JIT compiler and the interpreter. Test images set it (iso/build/dev-shell-files.ts).
 */
const ALLOWED_ENVIRONMENT = ["BUN_JSC_useBaselineJIT", ...Object.keys(DAEMON_ENVIRONMENT)];

export const findForbiddenEnvVariables = (
  environment: Readonly<Record<string, string | undefined>>,
): readonly string[] =>
  Object.keys(environment).filter((name) => !ALLOWED_ENVIRONMENT.includes(name) && FORBIDDEN_ENVIRONMENT.test(name));

export interface ServeOptions {
  readonly paths: NodePaths;
  readonly port: number;
  readonly address?: string;
  /**
   * The daemon runs on a real node with the default paths, so persistent files in /etc are mirrored to the state
   * partition.
   */
  readonly isNode: boolean;
}

const FLAG = { value: "VALUE", help: "", isRepeatable: true, takesAnyValue: true } as const;
const FLAGS = ["state-dir", "run-dir", "address", "port"].map((name) => ({ name, ...FLAG }));

/** Returns undefined if the arguments are invalid. */
export function parseServeOptions(argv: readonly string[]): ServeOptions | undefined {
  const parsed = parseArguments(argv, FLAGS);
  if (!parsed.ok || parsed.value.positionals.length > 0) return undefined;
  const { "state-dir": stateDir, "run-dir": runDir, address } = Object.fromEntries(parsed.value.flags);
  const port = Number(parsed.value.flags.get("port") ?? API_PORT);
  if (!Number.isInteger(port) || port < 0 || port > 65_535) return undefined;
  return {
    // With --state-dir, the runtime files and the local document are under that directory too.
    paths:
      stateDir === undefined
        ? nodePaths(undefined, runDir)
        : { ...nodePaths(stateDir, runDir ?? `${stateDir}/run`), config: `${stateDir}/config.yaml` },
    port,
    ...(address === undefined ? {} : { address }),
    isNode: stateDir === undefined,
  };
}
