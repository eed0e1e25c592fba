/** Several controllers of the stand-in on the loopback. */
import { stringify } from "yaml";
import { realHost } from "../../lib/host/real.ts";
import type { Host } from "../../lib/core/ports.ts";
import { until } from "../../sandbox/until.ts";
import { run } from "./node.ts";
import { openProgram, type Program, type Running } from "./program.ts";

export interface Controller {
  readonly k0s: Program;
  readonly address: string;
  /** Another k0s.yaml from its next start on, at the address and with the name in etcd that it has. */
  configure(config: Config): void;
  /** Until it answers. */
  start(token?: string): Promise<Running>;
  /** And no more. */
  begin(token?: string): Running;
  kubectl(...argv: readonly string[]): ReturnType<Program["run"]>;
  token(role?: "controller" | "worker"): Promise<string>;
  members(): Promise<readonly string[]>;
}

export interface Config {
  readonly spec: Readonly<Record<string, unknown>>;
}

const CONFIG = "/etc/k0s/k0s.yaml";

export interface Controllers {
  open(index: number, more?: ControllerOptions): Promise<Controller>;
  /** An address that no controller of the test has for itself. */
  shared(): string;
  dispose(): Promise<void>;
}

export interface ControllerOptions {
  readonly charts?: readonly string[];
  /** Fields of the configuration's sections, beside what each controller has for itself. */
  readonly api?: object;
  readonly network?: object;
}

/** A machine whose k0s is this controller. */
export function hostOf({ k0s, address }: Controller): Host {
  const env = { K0S_SIM_API: `https://${address}:6443` };
  const own: typeof k0s = { ...k0s, run: (argv, options) => k0s.run(argv, { ...options, env }) };
  return { ...realHost(), exec: (request) => run(own, request) };
}

/** `net`: of 127.0.0.0/8, this file's own. */
export function openControllers(net: number): Controllers {
  let opened: Controller[] = [];
  let first = 0;
  return {
    shared: () => `127.${net}.${process.pid % 250}.${first + 9}`,
    open: async (index, { charts = [], api = {}, network = {} } = {}) => {
      const k0s = await openProgram();
      const address = `127.${net}.${process.pid % 250}.${first + index}`;
      const configure: Controller["configure"] = ({ spec, ...rest }) => {
        const api = { ...(spec["api"] as object | undefined), address, onlyBindToAddress: true };
        const storage = { type: "etcd", etcd: { peerAddress: address, extraArgs: { name: `c${index}` } } };
        const kind = { apiVersion: "k0s.k0sproject.io/v1beta1", kind: "ClusterConfig" };
        k0s.write(CONFIG, stringify({ ...kind, ...rest, spec: { ...spec, api, storage } }));
      };
      const helm = { charts: charts.map((name) => ({ name, chartname: `r/${name}`, namespace: "apps" })) };
      configure({ spec: { api, network, extensions: { helm } } });
      // The admin's kubeconfig says localhost, which this one does not listen on.
      const env = { K0S_SIM_API: `https://${address}:6443` };
      const begin: Controller["begin"] = (token) => {
        if (token !== undefined) k0s.write("/etc/k0s/token", token);
        return k0s.start([
          "controller",
          "--config",
          CONFIG,
          ...(token === undefined ? [] : ["--token-file", "/etc/k0s/token"]),
        ]);
      };
      const made: Controller = {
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
      opened.push(made);
      return made;
    },
    dispose: async () => {
      for (const each of opened) await each.k0s.dispose();
      opened = [];
      // Addresses that no earlier test used.
      first += 10;
    },
  };
}
