/** Runs several simulated k0s controllers on loopback addresses. */
import { stringify } from "yaml";
import { createRealHost } from "../../lib/host/real.ts";
import type { Host } from "../../lib/core/ports.ts";
import { until } from "../../sandbox/until.ts";
import { execK0sUnderTest } from "./node.ts";
import { createK0sUnderTest, type K0sUnderTest, type K0sProcess } from "./program.ts";

export interface SimulatedController {
  readonly k0s: K0sUnderTest;
  readonly address: string;
  /** Replaces k0s.yaml for the next start, keeping the controller's address and etcd name. */
  configure(config: ControllerConfig): void;
  /** Starts k0s and waits until it responds. */
  start(token?: string): Promise<K0sProcess>;
  /** Starts k0s without waiting for it. */
  begin(token?: string): K0sProcess;
  kubectl(...argv: readonly string[]): ReturnType<K0sUnderTest["run"]>;
  token(role?: "controller" | "worker"): Promise<string>;
  members(): Promise<readonly string[]>;
}

export interface ControllerConfig {
  readonly spec: Readonly<Record<string, unknown>>;
}

const CONFIG = "/etc/k0s/k0s.yaml";

export interface ControllerPool {
  open(index: number, more?: SimulatedControllerOptions): Promise<SimulatedController>;
  /** Returns an address that none of the test's controllers uses as its own. */
  shared(): string;
  dispose(): Promise<void>;
}

export interface SimulatedControllerOptions {
  readonly charts?: readonly string[];
  /** Extra fields for the config sections, in addition to each controller's own settings. */
  readonly api?: object;
  readonly network?: object;
}

/** Creates a Host whose k0s commands go to this controller. */
export function createControllerHost({ k0s, address }: SimulatedController): Host {
  const env = { K0S_SIM_API: `https://${address}:6443` };
  const own: typeof k0s = { ...k0s, run: (argv, options) => k0s.run(argv, { ...options, env }) };
  return { ...createRealHost(), exec: (request) => execK0sUnderTest(own, request) };
}

/**
 * Creates a pool of simulated controllers. `net` is the second octet of their 127.0.0.0/8 addresses, and must be unique
 * to the test file.
 */
export function createControllerPool(net: number): ControllerPool {
  let opened: SimulatedController[] = [];
  let first = 0;
  return {
    shared: () => `127.${net}.${process.pid % 250}.${first + 9}`,
    open: async (index, { charts = [], api = {}, network = {} } = {}) => {
      const k0s = await createK0sUnderTest();
      const address = `127.${net}.${process.pid % 250}.${first + index}`;
      const configure: SimulatedController["configure"] = ({ spec, ...rest }) => {
        const api = { ...(spec["api"] as object | undefined), address, onlyBindToAddress: true };
        const storage = { type: "etcd", etcd: { peerAddress: address, extraArgs: { name: `c${index}` } } };
        const kind = { apiVersion: "k0s.k0sproject.io/v1beta1", kind: "ClusterConfig" };
        k0s.write(CONFIG, stringify({ ...kind, ...rest, spec: { ...spec, api, storage } }));
      };
      const helm = { charts: charts.map((name) => ({ name, chartname: `r/${name}`, namespace: "apps" })) };
      configure({ spec: { api, network, extensions: { helm } } });
      // The admin kubeconfig points to localhost, where this controller does not listen.
      const env = { K0S_SIM_API: `https://${address}:6443` };
      const begin: SimulatedController["begin"] = (token) => {
        if (token !== undefined) k0s.write("/etc/k0s/token", token);
        return k0s.start([
          "controller",
          "--config",
          CONFIG,
          ...(token === undefined ? [] : ["--token-file", "/etc/k0s/token"]),
        ]);
      };
      const controller: SimulatedController = {
        k0s,
        address,
        configure,
        begin,
        start: async (token) => {
          const running = begin(token);
          await until(`c${index} answers`, async () => (await k0s.run(["status"])).exitCode === 0);
          return running;
        },
        kubectl: (...argv) => k0s.run(["kubectl", ...argv], { env }),
        token: async (role = "controller") =>
          (await k0s.run(["token", "create", "--role", role], { env })).stdout.trim(),
        members: async () => {
          const { stdout } = await k0s.run(["etcd", "member-list"]);
          return Object.keys((JSON.parse(stdout) as { readonly members: object }).members).toSorted();
        },
      };
      opened.push(controller);
      return controller;
    },
    dispose: async () => {
      for (const each of opened) await each.k0s.dispose();
      opened = [];
      // Give the next test addresses that no earlier test has used.
      first += 10;
    },
  };
}
