/** The server and the client of the simulated k0s status socket. */
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { createConnection } from "node:net";
import { dirname } from "node:path";
import { renderSortedYaml } from "./config.ts";
import { STATUS_SOCKET_FLAG } from "./flag-sets.ts";
import { parsePflags, type PflagSpec } from "./flags.ts";
import { readSimFault, resolveUnderSimRoot, SimError } from "./simulator.ts";

export interface SimK0sStatus {
  readonly Version: string;
  readonly Pid: number;
  readonly PPid: number;
  readonly Role: string;
  readonly SysInit: string;
  readonly StubFile: string;
  readonly Output: string;
  readonly Workloads: boolean;
  readonly SingleNode: boolean;
  readonly Args: readonly string[];
  readonly WorkerToAPIConnectionStatus: { readonly Message: string; readonly Success: boolean };
  readonly ClusterConfig: unknown;
  readonly K0sVars: unknown;
}

const FLAGS: readonly PflagSpec[] = [
  STATUS_SOCKET_FLAG,
  { name: "out", short: "o", type: "string", help: "sets type of output to json or yaml" },
];

const errnoText: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  ECONNREFUSED: "connection refused",
  EACCES: "permission denied",
};

/** Fetches a resource from the status socket. Throws with Go's error message if nothing is listening. */
export async function querySimStatusSocket(path: string, resource: string): Promise<unknown> {
  const socket = resolveUnderSimRoot(path);
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const probe = createConnection(socket);
  probe.once("connect", () => {
    resolve(undefined);
  });
  probe.once("error", (error: NodeJS.ErrnoException) => {
    resolve(errnoText[error.code ?? ""] ?? error.message);
  });
  const refused = await promise;
  probe.destroy();
  if (refused !== undefined)
    throw new SimError(
      `status: can't get "${resource}" via "${path}": Get "http://localhost/${resource}": dial unix ${path}: connect: ${refused}`,
    );
  const response = await fetch(`http://localhost/${resource}`, { unix: socket, signal: AbortSignal.timeout(300_000) });
  return await response.json();
}

export const isSimK0sRunning = (path = "/run/k0s/status.sock"): Promise<boolean> =>
  querySimStatusSocket(path, "live").then(
    () => true,
    () => false,
  );

export async function runSimStatusCommand(argv: readonly string[]): Promise<string> {
  const components = argv[0] === "components";
  const parsed = parsePflags(FLAGS, components ? argv.slice(1) : argv);
  if (components) {
    process.stderr.write("!!! per component status is not yet finally ready, information here might be not full yet\n");
    return `${renderSortedYaml(await querySimStatusSocket(parsed.text("status-socket"), "components"))}\n`;
  }
  const status = (await querySimStatusSocket(parsed.text("status-socket"), "status")) as SimK0sStatus;
  if (parsed.text("out") === "json") return `${JSON.stringify(status, null, 3)}\n`;
  if (parsed.text("out") === "yaml") return `${renderSortedYaml(status)}\n`;
  const lines = [`Version: ${status.Version}`, `Process ID: ${status.Pid}`, `Role: ${status.Role}`];
  lines.push(`Workloads: ${status.Workloads}`, `SingleNode: ${status.SingleNode}`);
  if (status.Workloads)
    lines.push(
      `Kube-api probing successful: ${status.WorkerToAPIConnectionStatus.Success}`,
      `Kube-api probing last error:  ${status.WorkerToAPIConnectionStatus.Message}`,
    );
  return `${lines.join("\n")}\n`;
}

/**
 * Serves the status socket. `status` can be slow, because k0s with workloads waits for the kubelet's kubeconfig.
 * `hasLeader` exists only in the simulator, for its `etcd` commands.
 */
export function startSimStatusServer(
  path: string,
  status: () => Promise<SimK0sStatus>,
  hasLeader = (): boolean => true,
): { readonly stop: () => void } {
  const socket = resolveUnderSimRoot(path);
  mkdirSync(dirname(socket), { recursive: true });
  if (existsSync(socket)) rmSync(socket);
  const server = Bun.serve({
    unix: socket,
    fetch: async (request) => {
      const resource = new URL(request.url).pathname.slice(1);
      if (resource === "live") return Response.json({});
      if (resource === "k0s-sim/etcd") return Response.json({ hasLeader: hasLeader() });
      if (resource === "components") return Response.json({ events: {}, healthProbes: {} });
      if (readSimFault("hang-status") !== undefined) return new Promise<Response>(() => undefined);
      return Response.json(await status());
    },
  });
  return {
    stop: () => {
      void server.stop(true);
      rmSync(socket, { force: true });
    },
  };
}
