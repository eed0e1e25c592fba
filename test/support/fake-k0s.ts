/**
 * A fake k0s program for fakeHost. It installs its unit, becomes ready a few probes after starting, and can be told to
 * reject a config or crash-loop on it. The VM tests use the much larger simulator instead.
 */
import { parse } from "yaml";
import type { ExecResult } from "../../lib/core/ports.ts";
import { type FakeCharts, fakeCharts } from "./fake-charts.ts";
import { parseManifestObjects, formatObjectName } from "../../k0s/objects/batch.ts";
import type { FakeHost, FakeProgram } from "./fake-host.ts";

export interface FakeK0s {
  readonly program: FakeProgram;
  /** The number of `k0s status` probes that fail after a start before one succeeds. */
  slowness: number;
  /** A config containing this text makes the unit crash-loop, as a bad API server flag would. */
  poison?: string;
  /** How the first runs after a start exit, in order. The run after them keeps running. */
  exits: readonly { readonly afterMs: number; readonly says: string }[];
  /** Config that contains this is refused by `k0s config validate`. */
  invalid?: string;
  /** Name of a chart whose release fails. */
  badChart?: string;
  /** The state of the Helm charts and their releases. */
  readonly charts: FakeCharts;
  /**
   * The etcd members; by default the node is the only one. Nodes of one cluster may share this object. Members in
   * `silent` do not renew their lease.
   */
  controlPlane: { members: readonly string[]; leader?: string; silent?: readonly string[] };
  /** Charts whose object was deleted with kubectl. */
  readonly uninstalled: Set<string>;
  /**
   * Objects of other kinds, keyed by `RESOURCE NAMESPACE/NAME`. A resource without any object counts as unknown to the
   * API.
   */
  readonly objects: Map<string, object>;
  /** If set, kubectl requests for objects return this result. */
  kubectlFails?: Partial<ExecResult>;
}

const failed = (stderr: string): Partial<ExecResult> => ({ exitCode: 1, stderr: `Error: ${stderr}\n` });

const CONFIG = "/etc/k0s/k0s.yaml";
const POISONED = "failed to start controller node components: APIServer health-check timed out";
const NOT_RUNNING = `status: can't get "status" via "/run/k0s/status.sock": Get "http://localhost/status": dial unix /run/k0s/status.sock: connect: no such file or directory`;

export function fakeK0s(options: { slowness?: number; poison?: string; invalid?: string } = {}): FakeK0s {
  let probes = 0;
  let renewals = 0;
  let startedPid = 0;
  const charts = fakeCharts();
  charts.fails = ({ releaseName }) => (releaseName === k0s.badChart ? "can't locate chart" : undefined);
  const k0s: FakeK0s = {
    slowness: options.slowness ?? 1,
    exits: [],
    controlPlane: { members: ["n1"], leader: "n1" },
    uninstalled: new Set(),
    charts,
    objects: new Map(),
    ...(options.poison === undefined ? {} : { poison: options.poison }),
    ...(options.invalid === undefined ? {} : { invalid: options.invalid }),
    program: ({ argv, stdinText }, fake) => {
      const [, command, ...args] = argv;
      if (command === "install") return install(args, fake);
      if (command === "config") return validate(args, fake);
      if (command === "version") return "v1.36.3+k0s.2\n";
      if (command === "status") return status(fake);
      if (command === "kubectl") return args.includes("-f") ? getAppliedObjects(stdinText, fake) : kubectl(args, fake);
      if (command === "etcd") return memberList(fake);
      return failed(`unknown command ${command}`);
    },
  };

  function running(fake: FakeHost): "controller" | "worker" | undefined {
    for (const role of ["controller", "worker"] as const) {
      const unit = fake.unitTable.get(`k0s${role}.service`);
      if (unit === undefined || unit.activeState !== "active") continue;
      unit.ends ??= endOf;
      return endOf(unit.restarts, fake) === undefined ? role : undefined;
    }
    return undefined;
  }

  /** Returns how this run exits, if it does. A run that is going to exit never becomes ready. */
  function endOf(restarts: number, fake: FakeHost): FakeK0s["exits"][number] | undefined {
    const isPoisoned = k0s.poison !== undefined && fake.text(CONFIG)?.includes(k0s.poison) === true;
    return isPoisoned ? { afterMs: 2_000, says: POISONED } : k0s.exits[restarts];
  }

  function memberList(fake: FakeHost): string | Partial<ExecResult> {
    if (running(fake) === undefined) return failed(NOT_RUNNING);
    const { members } = k0s.controlPlane;
    return `${JSON.stringify({ members: Object.fromEntries(members.map((name) => [name, `https://${name}:2380`])) })}\n`;
  }

  /**
   * Lists the leases as k0s keeps them: one per controller, plus the leader lease, which the leading k0s process also
   * holds.
   */
  function leases(): string {
    const { members, leader, silent = [] } = k0s.controlPlane;
    renewals += 1;
    const lease = (name: string, holder: string): object => ({
      metadata: {
        name,
        namespace: "kube-node-lease",
        resourceVersion: silent.some((one) => name === `k0s-ctrl-${one}`) ? "0" : `${renewals}`,
      },
      spec: { holderIdentity: holder, leaseDurationSeconds: 60 },
    });
    const items = members.map((name) => lease(`k0s-ctrl-${name}`, `run-of-${name}`));
    const leading = leader === undefined ? [] : [lease("k0s-endpoint-reconciler", `run-of-${leader}`)];
    return JSON.stringify({ kind: "List", items: [...items, ...leading] });
  }

  function kubectl(args: readonly string[], fake: FakeHost): string | Partial<ExecResult> {
    if (running(fake) === undefined) return failed("connection refused");
    charts.look(fake, fake.unitTable.get("k0scontroller.service")?.mainPid ?? 0);
    if (args.includes("--raw")) return "ok";
    if (k0s.kubectlFails !== undefined) return k0s.kubectlFails;
    if (args.includes("leases")) return leases();
    const [verb, resource = "", name = "", , namespace = ""] = args;
    if (resource === "secrets" || resource === "secret") return pendingReleases(verb, args);
    if (resource !== "charts.helm.k0sproject.io") return object(resource, `${namespace}/${name}`);
    if (verb === "patch") return charts.patch(fake, args);
    const items = charts
      .list()
      .filter((item) => ![...k0s.uninstalled].some((gone) => nameOf(item) === `k0s-addon-chart-${gone}`));
    if (name.startsWith("-")) return JSON.stringify({ kind: "List", items });
    const one = items.find((item) => nameOf(item) === name);
    return one === undefined ? notFound(resource, name) : JSON.stringify(one);
  }

  const nameOf = (item: object): string => (item as { metadata: { name: string } }).metadata.name;

  /** Handles `get secrets -A -l … -o jsonpath=…` and `delete secret -n NAMESPACE -l …,name=RELEASE,version=VERSION`. */
  function pendingReleases(verb: string | undefined, args: readonly string[]): string {
    if (verb === "get") {
      return [...charts.pending].map(([key, sinceMs]) => `${key} ${new Date(sinceMs).toISOString()}\n`).join("");
    }
    const [, release, version] = /,name=([^,]+),version=(\S+)$/.exec(args.at(-1) ?? "") ?? [];
    charts.pending.delete(`${args[3]} ${release} ${version}`);
    return "";
  }

  const notFound = (resource: string, name: string): Partial<ExecResult> => ({
    exitCode: 1,
    stderr: `Error from server (NotFound): ${resource} "${name}" not found\n`,
  });

  /** Reports every object in the manifests as present in the cluster, with k0s's last-applied annotation. */
  function getAppliedObjects(query: string, fake: FakeHost): string | Partial<ExecResult> {
    if (running(fake) === undefined) return failed("connection refused");
    const requested = new Set(parseManifestObjects(query).map(formatObjectName));
    const files = fake.paths().filter((path) => path.startsWith("/var/lib/k0s/manifests/") && path.endsWith(".yaml"));
    const items = files
      .flatMap((path) => parseManifestObjects(fake.text(path) ?? ""))
      .filter((each) => requested.has(formatObjectName(each)))
      .map(({ apiVersion, kind, namespace, name, whole }) => {
        const annotations = { "k0s.k0sproject.io/last-applied-configuration": JSON.stringify(whole) };
        return { apiVersion, kind, metadata: { name, ...(namespace === "" ? {} : { namespace }), annotations } };
      });
    return JSON.stringify({ kind: "List", items });
  }

  function object(resource: string, at: string): string | Partial<ExecResult> {
    if (![...k0s.objects.keys()].some((key) => key.startsWith(`${resource} `))) {
      const [kind] = resource.split(".");
      return { exitCode: 1, stderr: `error: the server doesn't have a resource type "${kind}"\n` };
    }
    const found = k0s.objects.get(`${resource} ${at}`);
    return found === undefined ? notFound(resource, at.split("/")[1] ?? "") : JSON.stringify(found);
  }

  function install(args: readonly string[], fake: FakeHost): string | Partial<ExecResult> {
    const [role = "", ...flags] = args.filter((arg) => arg !== "--force");
    const file = `/etc/systemd/system/k0s${role}.service`;
    if (fake.text(file) !== undefined && !args.includes("--force")) {
      return failed(`failed to install ${role} service: Init already exists: ${file}`);
    }
    const written: string[] = [];
    for (let at = 0; at < flags.length; at += 1) {
      const flag = flags[at] ?? "";
      if (["--single", "--enable-worker", "--no-taints"].includes(flag)) written.push(`${flag}=true`);
      else written.push(`${flag}=${flags[(at += 1)] ?? ""}`.replaceAll(" ", "\\x20"));
    }
    const command = ["/usr/bin/k0s", role, ...written.toSorted()].join(" ");
    fake.put(file, `[Service]\nExecStart=${command}\nRestart=always\n\n[Install]\nWantedBy=multi-user.target\n`);
    fake.put(`/etc/systemd/system/multi-user.target.wants/k0s${role}.service`, "", { kind: "symlink", target: file });
    fake.unitTable.delete(`k0s${role}.service`);
    fake.unitTable.set(`k0s${role}.service`, {
      activeState: "inactive",
      subState: "dead",
      loadState: "loaded",
      isEnabled: true,
      restarts: 0,
      result: "success",
      mainPid: 0,
      journal: [],
      ends: endOf,
    });
    return "";
  }

  function validate(args: readonly string[], fake: FakeHost): string | Partial<ExecResult> {
    const text = fake.text(args.at(-1) ?? "") ?? "";
    parse(text, { version: "1.1" });
    if (text.includes("<secret:")) return failed("a placeholder was left in the config");
    return k0s.invalid !== undefined && text.includes(k0s.invalid)
      ? failed(`spec: ${k0s.invalid} is not supported\nanother problem`)
      : "";
  }

  function status(fake: FakeHost): string | Partial<ExecResult> {
    const role = running(fake);
    if (role === undefined) return failed(NOT_RUNNING);
    const unit = fake.unitTable.get(`k0s${role}.service`);
    if (unit?.mainPid !== startedPid) [startedPid, probes] = [unit?.mainPid ?? 0, 0];
    probes += 1;
    if (probes <= k0s.slowness) return failed(NOT_RUNNING);
    return JSON.stringify({
      Version: "v1.36.3+k0s.2",
      Pid: startedPid,
      PPid: 1,
      Role: role,
      Workloads: role === "worker",
      SingleNode: false,
      Args: [],
      WorkerToAPIConnectionStatus: { Message: "", Success: true },
      ClusterConfig: null,
    });
  }
  return k0s;
}
