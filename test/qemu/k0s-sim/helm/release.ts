/** Reconciles one Chart object as k0s does: it runs the simulated Helm action and writes the object's status. */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { isRecord } from "../schema.ts";
import { writeSimLog, resolveUnderSimRoot } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";
import { findChartFault } from "./faults.ts";
import { deleteHelmHistory, saveHelmRevision, listHelmRevisions, type SimHelmRelease } from "./records.ts";
import type { ChartDownloader } from "./repository.ts";
import { HELM_UNINSTALL_FINALIZER } from "./template.ts";
import { resolveSimChartVersion } from "./versions.ts";

interface ChartSpec {
  readonly chartName: string;
  readonly releaseName?: string | null;
  readonly namespace: string;
  readonly version?: string | null;
  readonly values?: string;
  readonly timeout?: string;
  readonly forceUpgrade?: boolean;
  readonly repository?: { readonly url?: string };
}

interface ChartStatus {
  readonly releaseName?: string;
  readonly version?: string;
  readonly appVersion?: string;
  readonly updated?: string;
  readonly namespace?: string;
  readonly revision?: number;
  readonly valuesHash?: string;
  readonly error?: string;
}

export type ChartReconcileOutcome =
  | { readonly is: "done" }
  | { readonly is: "failed"; readonly error: string }
  /** Helm has not started yet, and nothing is recorded. */
  | { readonly is: "waiting" }
  /** Helm has started and is waiting for readiness. The release is recorded as pending. */
  | { readonly is: "pending"; readonly release: SimHelmRelease }
  /** The release is uninstalled, but Helm timed out before it noticed. */
  | { readonly is: "uninstalling"; readonly error: string };

const RELEASE_LABEL = "k0s-sim/release";
const DONE: ChartReconcileOutcome = { is: "done" };

export const readChartSpec = (chart: SimKubeObject): ChartSpec => chart["spec"] as ChartSpec;
export const readSimChartStatus = (chart: SimKubeObject): ChartStatus =>
  isRecord(chart["status"]) ? (chart["status"] as ChartStatus) : {};
export const resolveHelmReleaseName = (chart: SimKubeObject): string =>
  readChartSpec(chart).releaseName || chart.metadata.name;

const hashOf = (chart: SimKubeObject): string =>
  createHash("sha256")
    .update(resolveHelmReleaseName(chart) + (readChartSpec(chart).values ?? ""))
    .digest("hex");

/** Formats the current time as Go prints it, which ISO 8601 parsers cannot read. */
const goTime = (): string =>
  `${new Date().toISOString().replace("T", " ").replace("Z", "000000 +0000 UTC")} m=+${(performance.now() / 1000).toFixed(9)}`;

/**
 * Updates the Chart's status. If `isInstalled` is false, Helm created a release but the status does not get its name.
 */
function writeStatus(
  store: SimObjectStore,
  chart: SimKubeObject,
  update: { readonly release?: SimHelmRelease; readonly isInstalled?: boolean; readonly error?: string },
): void {
  const { release, isInstalled = true, error } = update;
  const { error: _old, ...before } = readSimChartStatus(chart);
  const status: ChartStatus = {
    ...before,
    ...(release === undefined
      ? {}
      : {
          ...(isInstalled ? { releaseName: release.name } : {}),
          version: release.version,
          appVersion: release.version,
          revision: release.revision,
          namespace: release.namespace,
        }),
    updated: goTime(),
    valuesHash: hashOf(chart),
    ...(error === undefined ? {} : { error }),
  };
  store.put({ ...chart, status });
}

export function reconcileChart(
  store: SimObjectStore,
  chart: SimKubeObject,
  download: ChartDownloader,
): ChartReconcileOutcome {
  if (chart.metadata.deletionTimestamp !== undefined) return uninstall(store, chart);
  const outcome = installOrUpgrade(store, chart, download);
  if (outcome.is !== "failed") return outcome;
  return { is: "failed", error: `can't update or install chart: ${outcome.error}` };
}

function uninstall(store: SimObjectStore, chart: SimKubeObject): ChartReconcileOutcome {
  const { releaseName = "", namespace = "" } = readSimChartStatus(chart);
  const cannot = `can't uninstall chart: can't uninstall release \`${namespace}/${releaseName}\``;
  if (releaseName === "") return { is: "failed", error: `${cannot}: uninstall: Release name is invalid: ` };
  if (listHelmRevisions(store, namespace, releaseName).length === 0) {
    const finalizers = (chart.metadata.finalizers ?? []).filter((each) => each !== HELM_UNINSTALL_FINALIZER);
    store.put({ ...chart, metadata: { ...chart.metadata, finalizers } });
    return DONE;
  }
  removeObjects(store, namespace, releaseName);
  deleteHelmHistory(store, namespace, releaseName);
  writeSimLog("info", `uninstalled release ${namespace}/${releaseName}`, "helm");
  return {
    is: "uninstalling",
    error: `${cannot}: uninstallation completed with 1 error(s): context deadline exceeded`,
  };
}

function installOrUpgrade(
  store: SimObjectStore,
  chart: SimKubeObject,
  download: ChartDownloader,
): ChartReconcileOutcome {
  const { releaseName } = readSimChartStatus(chart);
  const version = resolveSimChartVersion(readChartSpec(chart).version ?? "");
  if (findChartFault("chart-waits", resolveHelmReleaseName(chart), version) !== undefined) return { is: "waiting" };
  if (releaseName !== undefined && !needsUpgrade(chart)) return DONE;
  const { chartName, repository } = readChartSpec(chart);
  const name = chartName.split("/").at(-1) ?? "";
  const downloaded = download({
    release: resolveHelmReleaseName(chart),
    url: repository?.url ?? "",
    chart: name,
    version,
  });
  if (downloaded.is === "running") return { is: "waiting" };
  if (downloaded.is === "failed") {
    writeStatus(store, chart, { error: downloaded.error });
    return downloaded;
  }
  return releaseName === undefined ? install(store, chart, version) : upgrade(store, chart, version);
}

function needsUpgrade(chart: SimKubeObject): boolean {
  const [spec, status] = [readChartSpec(chart), readSimChartStatus(chart)];
  return (
    status.namespace !== spec.namespace ||
    status.releaseName !== resolveHelmReleaseName(chart) ||
    status.version !== (spec.version ?? "") ||
    status.error !== undefined ||
    status.valuesHash !== hashOf(chart)
  );
}

function install(store: SimObjectStore, chart: SimKubeObject, version: string): ChartReconcileOutcome {
  const { namespace } = readChartSpec(chart);
  const name = resolveHelmReleaseName(chart);
  const [found] = listHelmRevisions(store, namespace, name);
  if (found?.status === "pending-install" || found?.status === "failed") {
    removeObjects(store, namespace, name);
    deleteHelmHistory(store, namespace, name);
    writeSimLog(
      "info",
      `Uninstalled release ${name} before reinstall due to status ${found.status}`,
      "extensions_controller",
    );
  } else if (found !== undefined) {
    const error = `unsupported status ${found.status} in release version ${found.revision}`;
    writeStatus(store, chart, { release: found, error });
    return { is: "failed", error };
  }
  const failure = findInjectedFailure(chart, name, version);
  const release: SimHelmRelease = { name, namespace, revision: 1, status: "deployed", version };
  if (failure?.isMade !== false) makeNamespace(store, namespace);
  if (failure !== undefined) {
    const error = `can't reconcile installation for ${JSON.stringify(chart.metadata.name)}: ${failure.error}`;
    writeStatus(store, chart, { ...(failure.isMade ? { release } : {}), isInstalled: false, error });
    return { is: "failed", error };
  }
  if (findChartFault("chart-hangs", name, version) !== undefined)
    return recordPendingRelease(store, release, "pending-install");
  return completeHelmRelease(store, chart, release);
}

function makeNamespace(store: SimObjectStore, name: string): void {
  const namespaces = findResourceTypeByName(store.resources(), "namespaces");
  if (namespaces !== undefined && store.get(namespaces, undefined, name) === undefined)
    store.put({ apiVersion: "v1", kind: "Namespace", metadata: { name }, status: { phase: "Active" } });
}

function upgrade(store: SimObjectStore, chart: SimKubeObject, version: string): ChartReconcileOutcome {
  // The release stays in the namespace where it was installed, even if the Chart's namespace has changed.
  const { releaseName: name = "", namespace = "" } = readSimChartStatus(chart);
  const [found] = listHelmRevisions(store, namespace, name);
  const revision = (found?.revision ?? 0) + 1;
  const release: SimHelmRelease = { name, namespace, revision, status: "deployed", version };
  const fail = (why: string): ChartReconcileOutcome => {
    const loaded = `can't upgrade loadedChart \`${readChartSpec(chart).chartName.split("/").at(-1)}\``;
    const error = `can't reconcile upgrade for ${JSON.stringify(chart.metadata.name)}: ${loaded}: ${why}`;
    writeStatus(store, chart, { error });
    return { is: "failed", error };
  };
  if (found?.status.startsWith("pending-") === true)
    return fail("another operation (install/upgrade/rollback) is in progress");
  const failure = findInjectedFailure(chart, name, version);
  const isImmutable =
    findChartFault("chart-volume", name, version) !== undefined && readChartSpec(chart).forceUpgrade !== false;
  if (failure !== undefined || isImmutable) {
    // Records two revisions: the failed attempt and its rollback.
    saveHelmRevision(store, { ...release, status: "failed" });
    saveHelmRevision(store, { ...release, revision: revision + 1, version: found?.version ?? version });
    const claim = `failed to replace object: PersistentVolumeClaim "${name}-data" is invalid: spec: Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims`;
    return fail(
      failure === undefined
        ? `an error occurred while rolling back the release. original upgrade error: ${claim}`
        : `release ${name} failed, and has been rolled back due to atomic being set: ${failure.original}`,
    );
  }
  if (findChartFault("chart-hangs", name, version) !== undefined)
    return recordPendingRelease(store, release, "pending-upgrade");
  if (found !== undefined) saveHelmRevision(store, { ...found, status: "superseded" });
  return completeHelmRelease(store, chart, release);
}

function recordPendingRelease(
  store: SimObjectStore,
  release: SimHelmRelease,
  status: SimHelmRelease["status"],
): ChartReconcileOutcome {
  const pending = { ...release, status };
  saveHelmRevision(store, pending);
  return { is: "pending", release: pending };
}

/** Creates the release's objects and records it as deployed. */
export function completeHelmRelease(
  store: SimObjectStore,
  chart: SimKubeObject,
  release: SimHelmRelease,
): ChartReconcileOutcome {
  const { name, namespace, revision, version } = release;
  const { chartName, values = "" } = readChartSpec(chart);
  const labels = { [RELEASE_LABEL]: `${namespace}.${name}`, "app.kubernetes.io/managed-by": "Helm" };
  store.put({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: `${name}-release`, namespace, labels },
    data: { chart: chartName, version, values },
  });
  if (findChartFault("chart-volume", name, version) !== undefined) {
    const metadata = { name: `${name}-data`, namespace, labels };
    store.put({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, status: { phase: "Bound" } });
  }
  const deployed: SimHelmRelease = { ...release, status: "deployed" };
  saveHelmRevision(store, deployed);
  writeSimLog("info", `released ${namespace}/${name}, revision ${revision}`, "helm");
  writeStatus(store, chart, { release: deployed });
  return DONE;
}

function removeObjects(store: SimObjectStore, namespace: string, name: string): void {
  for (const object of store.all())
    if (object.metadata.labels?.[RELEASE_LABEL] === `${namespace}.${name}`) store.remove(object);
}

interface Failure {
  /** The message as it appears in the status of a first install. */
  readonly error: string;
  readonly original: string;
  /** Whether Helm got far enough to record a release. */
  readonly isMade: boolean;
}

function findInjectedFailure(chart: SimKubeObject, name: string, version: string): Failure | undefined {
  const { chartName } = readChartSpec(chart);
  if (chartName.startsWith("/") && !existsSync(resolveUnderSimRoot(chartName))) {
    const original = `can't locate chart: path not found: ${chartName}`;
    return { error: notLoaded(name, original), original, isMade: false };
  }
  const injected = findChartFault("chart-fails", name, version);
  if (injected === undefined) return undefined;
  if (injected.how === "unknown-kind") {
    const kind = 'no matches for kind "Widget" in version "widgets.example.org/v1"';
    const original = `unable to build kubernetes objects from release manifest: resource mapping not found for name: "${name}" namespace: "" from "": ${kind}\nensure CRDs are installed first`;
    return { error: notLoaded(name, original), original, isMade: false };
  }
  const original = "context deadline exceeded";
  const uninstalled = "uninstallation completed with 1 error(s): context deadline exceeded";
  return {
    error: `an error occurred while uninstalling: ${uninstalled}; original install error: ${original}`,
    original,
    isMade: true,
  };
}

const notLoaded = (name: string, original: string): string =>
  `an error occurred while uninstalling: uninstall: Release not loaded: ${name}: release: not found; original install error: ${original}`;
