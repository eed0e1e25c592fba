/**
 * Compares a proposed document with the running one and decides whether a bootstrapped node accepts the changes. The
 * node accepts all of them or none.
 */
import type { TunnelChange } from "../api/config.ts";
import type { FieldChange, FieldClass, Removal } from "../api/wire.ts";
import type { Document, ManifestStack } from "../config/document.ts";
import { normalizeReplacedDiskRefs } from "../config/storage/replaced-disks.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { ReplacedDisk } from "../lib/core/disk.ts";
import type { ChartPresence } from "../k0s/charts/parse.ts";
import { renderApiServerFiles } from "../k0s/api-server/render.ts";
import { k0sUnitNameOf } from "../k0s/argv.ts";
import { kubeletArgs } from "../k0s/kubelet.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";
import { buildClusterConfig } from "../k0s/cluster-config.ts";
import { isValuesFromField, resolveManifestStacks } from "../config/secrets/secret-content.ts";
import { type RawFieldChange, diffFields, type DocumentFieldChanges, type RemovedListEntry } from "./fields.ts";
import { maskSecretsForDisplay } from "./fingerprint.ts";
import { isClusterAddressField, isEndpointField } from "./growth.ts";
import { isTunnelField } from "./tunnels.ts";
import { findRemovedManifestObjects, stackNameOfPath } from "./objects.ts";
import { findManagedPathsChangedByPatch, listChartNames, isEquivalentK0sConfig } from "./overrides.ts";
import { requestsOtherK0sVersion, alignEquivalentFields } from "./same-meaning.ts";
import { renderProxyAndTrustFiles } from "../render/outbound/render.ts";
import { isSameChart } from "../config/kubernetes/chart-reference.ts";
import { isRepositoryPasswordField } from "../k0s/repository-passwords.ts";

export interface DocumentDiff {
  readonly result: "unchanged" | "reconcilable" | "guarded" | "refused";
  /**
   * Why the change is refused: k0s.patch overrides settings that Corium manages and `acknowledgesPatch` is not set, or the
   * change edits a stack that was handed over to GitOps. `fields` and `removed` can also cause a refusal.
   */
  readonly reason?: "patch-overrides" | "handed-over";
  /** The changed fields, sorted by path. Secrets appear as fingerprints. */
  readonly fields: readonly FieldChange[];
  /** The add-ons, stacks and objects that the change would delete without permission, sorted by name. */
  readonly removed: readonly Removal[];
  /** The stacks in `prune` that lose objects or files. Only the cluster can tell whether that is safe. */
  readonly pruned: readonly string[];
  /** The k0s.yaml paths that Corium manages and whose override by k0s.patch has changed. */
  readonly overrides: readonly string[];
  /** The names of the charts in the proposed k0s.yaml. */
  readonly charts: readonly string[];
  /**
   * The names of charts that the proposal drops but whose release is not known to be uninstalled. Any entry refuses the
   * change.
   */
  readonly vanished: readonly string[];
  /**
   * The add-ons whose namespace or chart changes, making a new release, while the old release is not known to be
   * uninstalled.
   */
  readonly moved: readonly string[];
  /** The systemd units to restart, without the .service suffix. Empty when the change is refused. */
  readonly restarts: readonly string[];
}

export interface DiffOptions {
  /** The addresses recorded when the node was bootstrapped. Unknown in an offline diff. */
  readonly addresses?: RecordedNodeIps;
  /** The k0s version that the node runs. Unknown in an offline diff. */
  readonly k0sVersion?: string | undefined;
  /** The secret key for computing fingerprints. It belongs to the node, or to a single run. */
  readonly fingerprintKey: string;
  /** True if the operator takes responsibility for the settings that k0s.patch overrides. */
  readonly acknowledgesPatch?: boolean;
  /** The disks that were replaced on this node. A document may name either the old or the new disk. */
  readonly replaced?: readonly ReplacedDisk[];
  /**
   * The state in the live cluster of each chart that the proposal drops. A chart may be dropped only if it is already
   * uninstalled.
   */
  readonly chartPresences?: ReadonlyMap<string, ChartPresence>;
  /** The manifest stack that GitOps now owns. The document may drop it but not otherwise change it. */
  readonly handedOver?: string;
  /** The manifest stacks from which the operator allows objects to be deleted. */
  readonly prune?: readonly string[] | undefined;
  /** The secrets whose values have changed although both documents name the same source. */
  readonly secretChanges?: readonly FieldChange[];
  /** The stacks of both documents with their secret content. Unknown in an offline diff. */
  readonly stacks?: Readonly<Record<"running" | "proposal", readonly ManifestStack[]>> | undefined;
  /** Set when the node moves to another IP address. */
  readonly addressChange?: FieldChange;
  /** Set when the cluster grows, which may change `cluster.endpoint` and `ha`. It lists changes outside the document. */
  readonly growthChanges?: readonly FieldChange[];
  /** Set when the whole cluster moves, which may change its endpoint and virtual IP. It lists changes outside the document. */
  readonly clusterMoveChanges?: readonly FieldChange[];
  /** The changes to tunnels that the operator has allowed. */
  readonly tunnels?: readonly TunnelChange[];
}

const pruneHint = (stack: string): string =>
  `k0s deletes what a stack no longer lists; put it back into the document, or apply with --prune ${stack}`;

function chartHint(
  name: string,
  presence: ChartPresence | undefined,
  then = "you can remove it from the document",
): string {
  const uninstall = `kubectl delete chart -n kube-system k0s-addon-chart-${name}`;
  switch (presence?.is) {
    case "leaving":
      return `the add-on is being uninstalled (${uninstall} was run); apply again when its Chart object is gone`;
    case "unknown":
      return `cannot tell whether the add-on is uninstalled (${presence.why}), so it is treated as installed; run ${uninstall}; once it is verified as gone, ${then}`;
    case "gone":
    case "there":
    case undefined:
      return `uninstall the add-on first: cctl addon remove ADDR ${name} (or ${uninstall}); once it is gone, ${then}`;
    default:
      return presence satisfies never;
  }
}

/** Describes a removed add-on, stack or manifest file. The files of a removed stack are not listed separately. */
function describeRemoval(gone: RemovedListEntry, { chartPresences }: DiffOptions): Removal {
  const { path, name } = gone;
  if (gone.list === "addons") return { path, name, hint: chartHint(name, chartPresences?.get(name)) };
  if (gone.list === "manifests") return { path, name, hint: pruneHint(name) };
  const stack = stackNameOfPath(path) ?? "";
  return { path, name: `${stack}/${name}`, hint: pruneHint(stack) };
}

/**
 * Returns the add-on's name if the path is its namespace or chart. Helm cannot move a release, so such a change makes a
 * new release and the old one must be uninstalled first.
 */
const movedAddonName = (path: string): string | undefined => /^addons\[(.+)\]\.(?:namespace|chart)$/.exec(path)?.[1];

const isChartUninstalled = (name: string | undefined, { chartPresences }: DiffOptions): boolean =>
  name !== undefined && chartPresences?.get(name)?.is === "gone";

const isNewChartAddress = ({ name, old, new: next }: RawFieldChange): boolean =>
  name === "chart" && isSameChart(String(old), String(next));

/** Reclassifies removals that delete nothing from the cluster as ordinary safe changes. */
function allowHarmlessRemovals({ changes, gone }: DocumentFieldChanges, options: DiffOptions): DocumentFieldChanges {
  const { handedOver } = options;
  const isHarmless = ({ list, name }: RemovedListEntry): boolean =>
    list === "addons" ? isChartUninstalled(name, options) : list === "manifests" && name === handedOver;
  const harmlessRemovals = gone.filter(isHarmless).map(({ path, list, entry }): RawFieldChange => ({
    path,
    class: "safe",
    name: list,
    old: entry,
  }));
  // A handed-over stack can only be dropped together with the network.handover fields that refer to it.
  const relaxed = changes.map((change) =>
    handedOver !== undefined && change.path.startsWith("network.handover.") && !("new" in change)
      ? { ...change, class: "host" as const }
      : isChartUninstalled(movedAddonName(change.path), options) || isNewChartAddress(change)
        ? { ...change, class: "safe" as const }
        : change,
  );
  return {
    changes: [...relaxed, ...harmlessRemovals].toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    gone: gone.filter((entry) => !isHarmless(entry)),
  };
}

const isPruned = ({ path }: { readonly path: string }, { prune = [] }: DiffOptions): boolean =>
  prune.includes(stackNameOfPath(path) ?? "");

/** Lists the stacks and files that the operator prunes as ordinary safe changes. */
const listPrunedEntries = (gone: readonly RemovedListEntry[], options: DiffOptions): readonly RawFieldChange[] =>
  gone
    .filter((entry) => isPruned(entry, options))
    .map(({ path, list, entry }) => ({ path, class: "safe", name: list, old: entry }));

/**
 * Accepts a change of kubernetes.version that only catches up with an upgrade already done. The change is recorded and
 * triggers no action.
 */
function allowUpgradedVersion(
  found: DocumentFieldChanges,
  proposal: Document,
  { k0sVersion }: DiffOptions,
): DocumentFieldChanges {
  if (k0sVersion === undefined || requestsOtherK0sVersion(proposal, k0sVersion)) return found;
  const relaxed = (change: RawFieldChange): RawFieldChange =>
    change.path === "kubernetes.version" ? { ...change, class: "spent" } : change;
  return { ...found, changes: found.changes.map(relaxed) };
}

/** A decision against volume backups changes no other field, but the node must store it, because its health depends on it. */
function withDecisionChange(found: DocumentFieldChanges, running: Document, proposal: Document): DocumentFieldChanges {
  const isListed = found.changes.some(({ path }) => /^(?:backup|volumes)\./.test(path));
  if (isListed || running.declinesVolumeBackups === proposal.declinesVolumeBackups) return found;
  const path = proposal.backup === undefined ? "backup.enabled" : "backup.volumes.enabled";
  const sides = proposal.declinesVolumeBackups === true ? { new: false } : { old: false };
  return { ...found, changes: [...found.changes, { path, class: "host", name: "enabled", ...sides }] };
}

function allowNewEndpoint(found: DocumentFieldChanges, options: DiffOptions): DocumentFieldChanges {
  const isAllowed = (path: string): boolean =>
    (options.growthChanges !== undefined && isEndpointField(path)) ||
    (options.clusterMoveChanges !== undefined && isClusterAddressField(path));
  const relaxed = (change: RawFieldChange): RawFieldChange =>
    change.class === "immutable" && isAllowed(change.path) ? { ...change, class: "safe" } : change;
  return { ...found, changes: found.changes.map(relaxed) };
}

function allowTunnels(found: DocumentFieldChanges, { tunnels = [] }: DiffOptions): DocumentFieldChanges {
  const relaxed = (change: RawFieldChange): RawFieldChange =>
    isTunnelField(tunnels, change.path) ? { ...change, class: "guarded" } : change;
  return { ...found, changes: found.changes.map(relaxed) };
}

/**
 * Returns true if the change edits the stack that GitOps owns. Such an edit would have no effect. Dropping the stack is
 * allowed.
 */
const isHandedOverStackEdited = (stack: string | undefined, { changes, gone }: DocumentFieldChanges): boolean => {
  const at = `manifests[${stack}]`;
  return (
    stack !== undefined &&
    (gone.some(({ path }) => path.startsWith(`${at}.`)) ||
      changes.some(({ path, ...sides }) => path.startsWith(`${at}.`) || (path === at && "new" in sides)))
  );
};

function findRemoved(
  { running, proposal }: { readonly running: Document; readonly proposal: Document },
  gone: readonly RemovedListEntry[],
  vanished: readonly string[],
  options: DiffOptions,
): Removal[] {
  const removed = gone.map((entry) => describeRemoval(entry, options));
  const stacks = options.stacks ?? {
    running: resolveManifestStacks(running),
    proposal: resolveManifestStacks(proposal),
  };
  for (const { stack, file, object } of findRemovedManifestObjects(stacks.running, stacks.proposal)) {
    removed.push({
      path: `manifests[${stack}].files[${file}].content`,
      name: `${stack}/${file}/${object}`,
      hint: pruneHint(stack),
    });
  }
  for (const name of vanished) {
    if (gone.some((entry) => entry.list === "addons" && entry.name === name)) continue;
    removed.push({ path: "k0s.patch", name, hint: chartHint(name, options.chartPresences?.get(name)) });
  }
  return removed.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function findDroppedCharts(
  gone: readonly RemovedListEntry[],
  { before, after }: { readonly before: readonly string[]; readonly after: readonly string[] },
  { chartPresences }: DiffOptions,
): readonly string[] {
  const addons = gone.filter(({ list }) => list === "addons").map(({ name }) => name);
  const left = before.filter((name) => !after.includes(name) && chartPresences?.get(name)?.is !== "gone");
  return [...new Set([...addons, ...left])];
}

/** Returns the document's k0s.yaml content, or undefined for a worker or a node without a role, which have none. */
const k0sConfigOf = (document: Document, addresses: RecordedNodeIps): unknown =>
  document.role === undefined || document.role === "worker" ? undefined : buildClusterConfig(document, addresses);

const withoutPatch = (document: Document): Document => ({ ...document, k0s: { patch: {} } });

/** Gives the running document the endpoint of a growth or a move, so that a changed patch is not blamed for it. */
function withNewEndpoint(running: Document, { cluster: { endpoint }, ha }: Document, options: DiffOptions): Document {
  if (options.growthChanges === undefined && options.clusterMoveChanges === undefined) return running;
  const { endpoint: _, ...cluster } = running.cluster;
  return { ...running, ha, cluster: { ...cluster, ...(endpoint !== undefined && { endpoint }) } };
}

const toPublicChange = (
  { name, path, class: fieldClass, ...sides }: RawFieldChange,
  key: string,
  options: DiffOptions,
): FieldChange => ({
  path,
  class: fieldClass,
  ...("old" in sides ? { old: maskSecretsForDisplay(sides.old, name, key) } : {}),
  ...("new" in sides ? { new: maskSecretsForDisplay(sides.new, name, key) } : {}),
  ...hintOf(path, fieldClass, options),
});

function hintOf(path: string, fieldClass: FieldClass, { chartPresences }: DiffOptions): Pick<FieldChange, "hint"> {
  const name = fieldClass === "immutable" ? movedAddonName(path) : undefined;
  return name === undefined ? {} : { hint: chartHint(name, chartPresences?.get(name), "this apply reinstalls it") };
}

/**
 * Returns true for password fields. Rendered files hold a placeholder for a password, so comparing them does not reveal
 * its change.
 */
const isPassword = ({ path }: FieldChange): boolean =>
  path === "ha.authPass" ||
  path === "ha.authPassFrom" ||
  path.startsWith("proxy.password") ||
  isRepositoryPasswordField(path) ||
  isValuesFromField(path);

export function diffDocuments(running: Document, proposal: Document, options: DiffOptions): DocumentDiff {
  const replaced = options.replaced ?? [];
  const before = normalizeReplacedDiskRefs(running, replaced);
  const after = alignEquivalentFields(before, normalizeReplacedDiskRefs(proposal, replaced), options.k0sVersion);
  const compared = allowTunnels(
    allowNewEndpoint(withDecisionChange(diffFields(before, after), before, after), options),
    options,
  );
  const found = allowHarmlessRemovals(allowUpgradedVersion(compared, after, options), options);
  const { changes, gone } = found;
  const addresses = options.addresses ?? {};
  const configs = { running: k0sConfigOf(running, addresses), proposal: k0sConfigOf(proposal, addresses) };
  const charts = listChartNames(configs.proposal);
  const vanished = findDroppedCharts(gone, { before: listChartNames(configs.running), after: charts }, options);
  const removals = findRemoved({ running, proposal }, gone, vanished, options);
  const removed = removals.filter((removal) => !isPruned(removal, options));
  const isRefusedClass = changes.some((change) => change.class === "immutable" || change.class === "own-verb");
  const isPatched = changes.some((change) => change.path === "k0s.patch");
  const beforePatch = withNewEndpoint(running, proposal, options);
  const overrides = isPatched
    ? findManagedPathsChangedByPatch(
        { config: k0sConfigOf(beforePatch, addresses), plain: k0sConfigOf(withoutPatch(beforePatch), addresses) },
        { config: configs.proposal, plain: k0sConfigOf(withoutPatch(proposal), addresses) },
      )
    : [];
  const mustOwn = overrides.length > 0 && options.acknowledgesPatch !== true;
  const isHandedOverEdited = isHandedOverStackEdited(options.handedOver, found);
  const isRefused = isRefusedClass || removed.length > 0 || mustOwn || isHandedOverEdited;
  const reason = isHandedOverEdited ? "handed-over" : mustOwn ? "patch-overrides" : undefined;
  const fields = [...changes, ...listPrunedEntries(gone, options)]
    .map((change) => toPublicChange(change, options.fingerprintKey, options))
    .concat(
      options.secretChanges ?? [],
      options.addressChange ?? [],
      options.growthChanges ?? [],
      options.clusterMoveChanges ?? [],
    )
    .toSorted((a, b) => (a.path < b.path ? -1 : 1));
  const isSameForK0s = (): boolean =>
    options.addressChange === undefined &&
    options.growthChanges === undefined &&
    options.clusterMoveChanges === undefined &&
    isEquivalentK0sConfig(configs.running, configs.proposal) &&
    isSameJson(renderProxyAndTrustFiles(running), renderProxyAndTrustFiles(proposal)) &&
    isSameJson(renderApiServerFiles(running), renderApiServerFiles(proposal)) &&
    isSameJson(kubeletArgs(running), kubeletArgs(proposal));
  const doesRestart = fields.length > 0 && !isRefused && (fields.some(isPassword) || !isSameForK0s());
  return {
    result: diffResultOf(fields, isRefused),
    ...(reason === undefined ? {} : { reason }),
    fields,
    removed,
    pruned: (options.prune ?? []).filter((stack) => removals.some(({ path }) => stackNameOfPath(path) === stack)),
    overrides,
    charts,
    vanished,
    moved: [...new Set(fields.flatMap(({ path, hint }) => (hint === undefined ? [] : (movedAddonName(path) ?? []))))],
    restarts: doesRestart ? [k0sUnitNameOf(proposal)] : [],
  };
}

function diffResultOf(changes: readonly FieldChange[], isRefused: boolean): DocumentDiff["result"] {
  if (isRefused) return "refused";
  if (changes.length === 0) return "unchanged";
  return changes.some((change) => change.class === "guarded") ? "guarded" : "reconcilable";
}
