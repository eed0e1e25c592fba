/**
 * Simulates how k0s was observed to handle charts: it creates Chart objects at startup, runs Helm on each, retries with
 * growing delays, and gets stuck in certain states.
 */
import { parse } from "yaml";
import { sha256Of } from "../../../lib/core/sha256.ts";
import type { FakeHost } from "../fake-host.ts";
import { type K0sCall, type K0sOutput, notFound } from "./call.ts";
import { parseK0sConfig } from "./config.ts";

interface Spec {
  chartName: string;
  releaseName: string;
  namespace: string;
  version?: string;
  values: string;
  timeout: string;
}

interface Chart {
  spec: Spec;
  status: Record<string, unknown>;
  /** The spec as k0s last applied it. k0s leaves the object alone while the configuration still gives this spec. */
  applied?: Spec;
  annotations?: Record<string, string | null>;
  /** The upgrade that Helm is waiting for. */
  attempt?: { readonly spec: Spec; readonly key: string; readonly untilMs: number } | undefined;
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
  readonly chartname?: string;
  readonly timeout?: string;
}

export interface FakeCharts {
  readonly objects: Map<string, Chart>;
  /**
   * Returns Helm's error message for a chart that should fail to install or upgrade, or undefined to let it succeed.
   */
  fails: (spec: Spec, isFirst: boolean) => string | undefined;
  /** Returns how long an upgrade that starts now takes until it succeeds or fails. */
  upgradeMs: (spec: Spec) => number;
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

const LAST_APPLIED = "k0s.k0sproject.io/last-applied-configuration";
const BUSY = "another operation (install/upgrade/rollback) is in progress";

export function fakeCharts(fails: FakeCharts["fails"]): FakeCharts {
  let pid = 0;
  let isHelmRunning = false;

  function start(fake: FakeHost): void {
    const config = parseK0sConfig(fake.text("/etc/k0s/k0s.yaml") ?? "{}") as {
      spec?: { extensions?: { helm?: { charts?: Configured[] } } };
    };
    const configured = config.spec?.extensions?.helm?.charts ?? [];
    const unit = fake.unitTable.get("k0scontroller.service");
    unit?.journal.push("Started k0scontroller.service - k0s - Zero Friction Kubernetes.");
    isHelmRunning = true;
    for (const { name, namespace = "", version, values = "", chartname = "", timeout = "10m0s" } of configured) {
      // k0s pastes the version into YAML unquoted, so it can be parsed as a number.
      const read: unknown = version === undefined ? undefined : parse(version);
      if (typeof read === "number") {
        isHelmRunning = false;
        unit?.journal.push(
          `E1224 19:35:50.378370   19044 fieldmanager.go:155] "[SHOULD NOT HAPPEN] failed to update managedFields" err="failed to convert new object (kube-system/k0s-addon-chart-${name}; helm.k0sproject.io/v1beta1, Kind=Chart) to smd typed: .spec.version: expected string, got &value.valueUnstructured{Value:${read}}" versionKind="helm.k0sproject.io/v1beta1, Kind=Chart" namespace="kube-system" name="k0s-addon-chart-${name}"`,
        );
        continue;
      }
      const spec: Spec = { chartName: chartname, releaseName: name, namespace, values: `\n${values}\n`, timeout };
      if (typeof read === "string") spec.version = read;
      const known = charts.objects.get(name);
      if (known === undefined) {
        charts.objects.set(name, { spec, applied: spec, status: {}, generation: 1, seen: 0, failures: 0, nextMs: 0 });
      } else if (JSON.stringify(known.applied) !== JSON.stringify(spec)) {
        // With its annotation, k0s patches only the fields that the configuration changed.
        const isKept = known.annotations?.[LAST_APPLIED] !== null && known.applied?.chartName === chartname;
        const next = isKept ? { spec: { ...spec, chartName: known.spec.chartName } } : { spec, annotations: {} };
        Object.assign(known, next, { applied: spec, generation: known.generation + 1 });
      }
    }
    for (const chart of charts.objects.values())
      Object.assign(chart, { seen: 0, failures: 0, nextMs: 0, attempt: undefined });
  }

  function reconcile(name: string, chart: Chart, fake: FakeHost): void {
    const nowMs = fake.clock.nowMs();
    const { attempt } = chart;
    if (attempt === undefined ? chart.generation === chart.seen && nowMs < chart.nextMs : nowMs < attempt.untilMs)
      return;
    if (attempt === undefined) chart.seen = chart.generation;
    else charts.pending.delete(attempt.key);
    const error = runHelm(name, chart, nowMs);
    if (chart.attempt !== undefined) return;
    chart.failures = error === undefined ? 0 : chart.failures + 1;
    chart.nextMs =
      error === undefined ? Number.POSITIVE_INFINITY : nowMs + Math.min(1_000_000, 5 * 2 ** chart.failures);
    if (error === undefined || chart.leavingSinceMs !== undefined) return;
    // k0s writes the values hash after a failure too.
    Object.assign(chart.status, { error, updated: new Date(nowMs).toISOString(), valuesHash: hashOf(chart.spec) });
    if (attempt === undefined) return;
    // The next attempt starts before anybody can react to the error.
    chart.nextMs = 0;
    reconcile(name, chart, fake);
  }

  const hashOf = (spec: Spec): string => sha256Of(spec.releaseName + spec.values);

  function runHelm(name: string, chart: Chart, nowMs: number): string | undefined {
    const { status, leavingSinceMs, attempt } = chart;
    const { spec } = attempt ?? chart;
    chart.attempt = undefined;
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
    if (/^\/(?!etc\/)/.test(spec.chartName)) return `can't locate chart: path not found: ${spec.chartName}`;
    const isBlocked = [...charts.pending.keys()].some((key) => key.startsWith(`${spec.namespace} ${name} `));
    const durationMs = isFirst || isBlocked || attempt !== undefined ? 0 : charts.upgradeMs(spec);
    if (durationMs > 0) {
      chart.attempt = { spec, key: `${spec.namespace} ${name} ${nowMs}`, untilMs: nowMs + durationMs };
      charts.pending.set(chart.attempt.key, nowMs);
      return undefined;
    }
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
    upgradeMs: () => 0,
    look(fake, startedPid) {
      if (pid !== startedPid) start(fake);
      pid = startedPid;
      if (isHelmRunning) for (const [name, chart] of charts.objects) reconcile(name, chart, fake);
    },
    patch(name, { host, args, flag, resource, name: object }) {
      const chart = charts.objects.get(name);
      if (chart === undefined) return notFound(resource, object);
      const change = JSON.parse(flag("-p") ?? "{}") as {
        metadata?: Pick<Chart, "annotations">;
        spec?: Partial<Spec>;
        status?: Record<string, unknown>;
      };
      // A patch to the status subresource changes only the status, and any other patch only the spec. The rest is
      // silently dropped.
      if (args.includes("--subresource=status")) Object.assign(chart.status, change.status);
      else if (change.spec !== undefined) {
        const spec = { ...chart.spec, ...change.spec };
        if (JSON.stringify(spec) !== JSON.stringify(chart.spec)) chart.generation += 1;
        chart.spec = spec;
        chart.annotations = { ...chart.annotations, ...change.metadata?.annotations };
      }
      if (isHelmRunning) reconcile(name, chart, host);
      return `chart.helm.k0sproject.io/${object} patched\n`;
    },
    remove(name, atMs) {
      const chart = charts.objects.get(name);
      if (chart !== undefined) Object.assign(chart, { leavingSinceMs: atMs, generation: chart.generation + 1 });
    },
    list: () =>
      [...charts.objects].map(([name, { spec, status, generation, annotations, leavingSinceMs }]) => ({
        metadata: {
          name: `k0s-addon-chart-${name}`,
          generation,
          annotations,
          ...(leavingSinceMs === undefined ? {} : { deletionTimestamp: new Date(leavingSinceMs).toISOString() }),
        },
        spec: { ...spec },
        status: { ...status },
      })),
  };
  return charts;
}
