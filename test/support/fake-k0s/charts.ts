/**
 * Simulates how k0s was observed to handle charts: it creates Chart objects at startup, runs Helm on each, retries with
 * growing delays, and gets stuck in certain states.
 */
import { parse } from "yaml";
import { sha256Of } from "../../../lib/core/sha256.ts";
import type { FakeHost } from "../fake-host.ts";
import { type K0sCall, type K0sOutput, notFound } from "./call.ts";

interface Spec {
  releaseName: string;
  namespace: string;
  version?: string;
  values: string;
  timeout: string;
}

interface Chart {
  spec: Spec;
  status: Record<string, unknown>;
  generation: number;
  /** The spec generation that Helm last processed. */
  seen: number;
  failures: number;
  nextMs: number;
  leavingSinceMs?: number;
}

interface Configured {
  readonly name: string;
  readonly namespace?: string;
  readonly version?: string;
  readonly values?: string;
}

export interface FakeCharts {
  readonly objects: Map<string, Chart>;
  /**
   * Returns Helm's error message for a chart that should fail to install or upgrade, or undefined to let it succeed.
   */
  fails: (spec: Spec, isFirst: boolean) => string | undefined;
  /** Helm's records of unfinished upgrades, mapping `NAMESPACE RELEASE VERSION` to the start time. */
  readonly pending: Map<string, number>;
  /** The number of successful Helm installs and upgrades. */
  releases: number;
  /** Reconciles the charts after k0s has restarted or time has passed. */
  look(fake: FakeHost, startedPid: number): void;
  patch(name: string, call: K0sCall): K0sOutput;
  /** Simulates `kubectl delete chart --wait=false`. */
  remove(name: string, atMs: number): void;
  list(): readonly { readonly metadata: { readonly name: string } }[];
}

const BUSY = "another operation (install/upgrade/rollback) is in progress";

export function fakeCharts(fails: FakeCharts["fails"]): FakeCharts {
  let pid = 0;
  let isHelmRunning = false;

  function start(fake: FakeHost): void {
    const config = parse(fake.text("/etc/k0s/k0s.yaml") ?? "{}") as {
      spec?: { extensions?: { helm?: { charts?: Configured[] } } };
    };
    const configured = config.spec?.extensions?.helm?.charts ?? [];
    const unit = fake.unitTable.get("k0scontroller.service");
    unit?.journal.push("Started k0scontroller.service - k0s - Zero Friction Kubernetes.");
    isHelmRunning = true;
    for (const { name, namespace = "", version, values = "" } of configured) {
      // k0s pastes the version into YAML unquoted, so it can be parsed as a number.
      const read: unknown = version === undefined ? undefined : parse(version);
      if (typeof read === "number") {
        isHelmRunning = false;
        unit?.journal.push(
          `E1224 19:35:50.378370   19044 fieldmanager.go:155] "[SHOULD NOT HAPPEN] failed to update managedFields" err="failed to convert new object (kube-system/k0s-addon-chart-${name}; helm.k0sproject.io/v1beta1, Kind=Chart) to smd typed: .spec.version: expected string, got &value.valueUnstructured{Value:${read}}" versionKind="helm.k0sproject.io/v1beta1, Kind=Chart" namespace="kube-system" name="k0s-addon-chart-${name}"`,
        );
        continue;
      }
      const spec: Spec = { releaseName: name, namespace, values: `\n${values}\n`, timeout: "10m0s" };
      if (typeof read === "string") spec.version = read;
      const known = charts.objects.get(name);
      if (known === undefined) {
        charts.objects.set(name, { spec, status: {}, generation: 1, seen: 0, failures: 0, nextMs: 0 });
      } else if (JSON.stringify(known.spec) !== JSON.stringify(spec)) {
        Object.assign(known, { spec, generation: known.generation + 1 });
      }
    }
    for (const chart of charts.objects.values()) Object.assign(chart, { seen: 0, failures: 0, nextMs: 0 });
  }

  function reconcile(name: string, chart: Chart, fake: FakeHost): void {
    const nowMs = fake.clock.nowMs();
    if (chart.generation === chart.seen && nowMs < chart.nextMs) return;
    chart.seen = chart.generation;
    const error = runHelm(name, chart);
    chart.failures = error === undefined ? 0 : chart.failures + 1;
    chart.nextMs =
      error === undefined ? Number.POSITIVE_INFINITY : nowMs + Math.min(1_000_000, 5 * 2 ** chart.failures);
    if (error === undefined || chart.leavingSinceMs !== undefined) return;
    // k0s writes the values hash after a failure too.
    Object.assign(chart.status, { error, updated: new Date(nowMs).toISOString(), valuesHash: hashOf(chart.spec) });
  }

  const hashOf = (spec: Spec): string => sha256Of(spec.releaseName + spec.values);

  function runHelm(name: string, chart: Chart): string | undefined {
    const { spec, status, leavingSinceMs } = chart;
    const isFirst = status["releaseName"] === undefined;
    if (leavingSinceMs !== undefined) {
      if (isFirst) return "can't uninstall chart: can't uninstall release `/`: uninstall: Release name is invalid: ";
      charts.objects.delete(name);
      return undefined;
    }
    const isUpToDate =
      status["namespace"] === spec.namespace &&
      status["version"] === spec.version &&
      (status["error"] ?? "") === "" &&
      status["valuesHash"] === hashOf(spec);
    if (!isFirst && isUpToDate) return undefined;
    const isBlocked = [...charts.pending.keys()].some((key) => key.startsWith(`${spec.namespace} ${name} `));
    const failure = isBlocked && !isFirst ? BUSY : charts.fails(spec, isFirst);
    if (failure !== undefined) return failure;
    charts.releases += 1;
    Object.assign(status, {
      releaseName: name,
      // An upgrade never moves a release to another namespace.
      namespace: isFirst ? spec.namespace : status["namespace"],
      version: spec.version ?? "9.9.9",
      revision: isFirst ? 1 : Number(status["revision"]) + 1,
      valuesHash: hashOf(spec),
      updated: `release ${charts.releases}`,
      error: "",
    });
    return undefined;
  }

  const charts: FakeCharts = {
    objects: new Map(),
    pending: new Map(),
    releases: 0,
    fails,
    look(fake, startedPid) {
      if (pid !== startedPid) start(fake);
      pid = startedPid;
      if (isHelmRunning) for (const [name, chart] of charts.objects) reconcile(name, chart, fake);
    },
    patch(name, { host, args, flag, resource, name: object }) {
      const chart = charts.objects.get(name);
      if (chart === undefined) return notFound(resource, object);
      const change = JSON.parse(flag("-p") ?? "{}") as { spec?: Partial<Spec>; status?: Record<string, unknown> };
      // A patch to the status subresource changes only the status, and any other patch only the spec. The rest is
      // silently dropped.
      if (args.includes("--subresource=status")) Object.assign(chart.status, change.status);
      else if (change.spec !== undefined) {
        const spec = { ...chart.spec, ...change.spec };
        if (JSON.stringify(spec) !== JSON.stringify(chart.spec)) chart.generation += 1;
        chart.spec = spec;
      }
      if (isHelmRunning) reconcile(name, chart, host);
      return `chart.helm.k0sproject.io/${object} patched\n`;
    },
    remove(name, atMs) {
      const chart = charts.objects.get(name);
      if (chart !== undefined) Object.assign(chart, { leavingSinceMs: atMs, generation: chart.generation + 1 });
    },
    list: () =>
      [...charts.objects].map(([name, { spec, status, generation, leavingSinceMs }]) => ({
        metadata: {
          name: `k0s-addon-chart-${name}`,
          generation,
          ...(leavingSinceMs === undefined ? {} : { deletionTimestamp: new Date(leavingSinceMs).toISOString() }),
        },
        spec: { ...spec },
        status: { ...status },
      })),
  };
  return charts;
}
