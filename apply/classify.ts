/** The gate: which changes a node in service takes, all or nothing. */
import type { FieldChange, FieldClass, Removal } from "../api/wire.ts";
import type { Document } from "../config/document.ts";
import { withStandIns } from "../config/replaced.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import type { ReplacedDisk } from "../lib/core/disk.ts";
import type { ChartStanding } from "../k0s/charts/parse.ts";
import { unitOf } from "../k0s/argv.ts";
import { renderKubelet } from "../k0s/kubelet.ts";
import { isSame } from "./canonical.ts";
import { clusterConfig } from "../k0s/cluster-config.ts";
import { type Change, diffFields, type FieldDiff, type Gone } from "./fields.ts";
import { withFingerprints } from "./fingerprint.ts";
import { goneObjects } from "./objects.ts";
import { changedOverrides, chartNames, isSameConfig } from "./overrides.ts";
import { namesOtherK0s, wordedAs } from "./same-meaning.ts";
import { renderOutbound } from "../provision/outbound/render.ts";

export interface DocumentDiff {
  readonly result: "unchanged" | "reconcilable" | "guarded" | "refused";
  /**
   * The patch overrides what Corium models, and nobody owned that; or a stack that was handed over is edited. `fields`
   * and `removed` may refuse it as well.
   */
  readonly reason?: "patch-overrides" | "handed-over";
  /** Sorted by path; secrets as fingerprints. */
  readonly fields: readonly FieldChange[];
  /** Sorted by name. */
  readonly removed: readonly Removal[];
  /** What of k0s.yaml a patch now changes although Corium models it. */
  readonly overrides: readonly string[];
  /** By name, as the proposal's k0s.yaml has them. */
  readonly charts: readonly string[];
  /** Charts that the proposal no longer has, and whose release is not proven to be gone: what refuses it, by name. */
  readonly vanished: readonly string[];
  /** Add-ons that become another release under the same name, while the old one is not proven to be gone. */
  readonly moved: readonly string[];
  /** Units, without suffix; empty when refused. */
  readonly restarts: readonly string[];
}

export interface DiffOptions {
  /** As recorded when the node entered service; offline none are known. */
  readonly addresses?: RecordedAddresses;
  /** The k0s that the node runs; offline it is not known. */
  readonly k0sVersion?: string | undefined;
  /** Secret of the node (or of one run): keys the fingerprints. */
  readonly fingerprintKey: string;
  /** The operator owns what the patch overrides. */
  readonly ownPatch?: boolean;
  /** On this node: a document may name either of the two. */
  readonly replaced?: readonly ReplacedDisk[];
  /** What the live cluster says of charts that vanish; one that is gone there may go from the document. */
  readonly standings?: ReadonlyMap<string, ChartStanding>;
  /** Stack that GitOps owns now: the document may drop it, and change nothing else about it. */
  readonly handedOver?: string;
  /** Secrets that are others on the node than before, although the documents name the same source. */
  readonly secretChanges?: readonly FieldChange[];
  /** The node moves to another address. */
  readonly addressChange?: FieldChange;
}

const OBJECT_HINT =
  "k0s would delete it, with what depends on it: keep it in the document; a workload that is not wanted can be scaled to 0";

function chartHint(name: string, standing: ChartStanding | undefined, then = "the document may drop it"): string {
  const uninstall = `kubectl delete chart -n kube-system k0s-addon-chart-${name}`;
  switch (standing?.is) {
    case "leaving":
      return `its uninstall is under way (${uninstall} was called): apply again when its Chart object is gone`;
    case "unknown":
      return `whether it is uninstalled is not known (${standing.why}), so it counts as there: ${uninstall}; once that is proven gone ${then}`;
    case "gone":
    case "there":
    case undefined:
      return `uninstall it first: cctl addon remove ADDR ${name} (or ${uninstall}); once it is gone ${then}`;
    default:
      return standing satisfies never;
  }
}

/** A file lies in a stack, so what lies in a stack that is gone is not named again. */
function removalOf(gone: Gone, { standings }: DiffOptions): Removal {
  const { path, name } = gone;
  if (gone.list === "addons") return { path, name, hint: chartHint(name, standings?.get(name)) };
  if (gone.list === "manifests") return { path, name, hint: OBJECT_HINT };
  const stack = /^manifests\[(.*)\]\.files\[/.exec(path)?.[1] ?? "";
  return { path, name: `${stack}/${name}`, hint: OBJECT_HINT };
}

/** Another namespace or chart: helm moves nothing, so it is another release, and the old one has to go first. */
const movedAddon = (path: string): string | undefined => /^addons\[(.+)\]\.(?:namespace|chart)$/.exec(path)?.[1];

const isGone = (name: string | undefined, { standings }: DiffOptions): boolean =>
  name !== undefined && standings?.get(name)?.is === "gone";

/** What leaves nothing behind when it is dropped is a change like any other. */
function letGo({ changes, gone }: FieldDiff, options: DiffOptions): FieldDiff {
  const { handedOver } = options;
  const isFree = ({ list, name }: Gone): boolean =>
    list === "addons" ? isGone(name, options) : list === "manifests" && name === handedOver;
  const freed = gone.filter(isFree).map(({ path, list, entry }): Change => ({
    path,
    class: "safe",
    name: list,
    old: entry,
  }));
  // The stack can only be dropped together with what names it.
  const eased = changes.map((change) =>
    handedOver !== undefined && change.path.startsWith("network.handover.") && !("new" in change)
      ? { ...change, class: "host" as const }
      : isGone(movedAddon(change.path), options)
        ? { ...change, class: "safe" as const }
        : change,
  );
  return {
    changes: [...eased, ...freed].toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    gone: gone.filter((one) => !isFree(one)),
  };
}

/** An upgrade has moved k0s on, and the document follows: that is recorded, and nothing is done. */
function followUpgrade(found: FieldDiff, proposal: Document, { k0sVersion }: DiffOptions): FieldDiff {
  if (k0sVersion === undefined || namesOtherK0s(proposal, k0sVersion)) return found;
  const eased = (change: Change): Change =>
    change.path === "kubernetes.version" ? { ...change, class: "spent" } : change;
  return { ...found, changes: found.changes.map(eased) };
}

/** GitOps has it: what the document says of it from now on would be read by nobody. Dropping it is fine. */
const isEdited = (stack: string | undefined, { changes, gone }: FieldDiff): boolean => {
  const at = `manifests[${stack}]`;
  return (
    stack !== undefined &&
    (gone.some(({ path }) => path.startsWith(`${at}.`)) ||
      changes.some(({ path, ...sides }) => path.startsWith(`${at}.`) || (path === at && "new" in sides)))
  );
};

function findRemoved(
  { running, proposal }: { readonly running: Document; readonly proposal: Document },
  gone: readonly Gone[],
  vanished: readonly string[],
  options: DiffOptions,
): Removal[] {
  const removed = gone.map((one) => removalOf(one, options));
  for (const { stack, file, object } of goneObjects(running.manifests, proposal.manifests)) {
    removed.push({
      path: `manifests[${stack}].files[${file}].content`,
      name: `${stack}/${file}/${object}`,
      hint: OBJECT_HINT,
    });
  }
  for (const name of vanished) {
    if (gone.some((one) => one.list === "addons" && one.name === name)) continue;
    removed.push({ path: "k0s.patch", name, hint: chartHint(name, options.standings?.get(name)) });
  }
  return removed.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function vanishedCharts(
  gone: readonly Gone[],
  { before, after }: { readonly before: readonly string[]; readonly after: readonly string[] },
  { standings }: DiffOptions,
): readonly string[] {
  const addons = gone.filter(({ list }) => list === "addons").map(({ name }) => name);
  const left = before.filter((name) => !after.includes(name) && standings?.get(name)?.is !== "gone");
  return [...new Set([...addons, ...left])];
}

/** A worker has no k0s.yaml, and a node without a role has nothing yet. */
const configOf = (document: Document, addresses: RecordedAddresses): unknown =>
  document.role === undefined || document.role === "worker" ? undefined : clusterConfig(document, addresses);

const withoutPatch = (document: Document): Document => ({ ...document, k0s: { patch: {} } });

const publicChange = (
  { name, path, class: fieldClass, ...sides }: Change,
  key: string,
  options: DiffOptions,
): FieldChange => ({
  path,
  class: fieldClass,
  ...("old" in sides ? { old: withFingerprints(sides.old, name, key) } : {}),
  ...("new" in sides ? { new: withFingerprints(sides.new, name, key) } : {}),
  ...hintOf(path, fieldClass, options),
});

function hintOf(path: string, fieldClass: FieldClass, { standings }: DiffOptions): Pick<FieldChange, "hint"> {
  const name = fieldClass === "immutable" ? movedAddon(path) : undefined;
  return name === undefined ? {} : { hint: chartHint(name, standings?.get(name), "this apply installs it anew") };
}

/** What is rendered has a placeholder for it, and so does not show its change. */
const isPassword = ({ path }: FieldChange): boolean =>
  path === "ha.authPass" || path === "ha.authPassFrom" || path.startsWith("proxy.password");

export function diffDocuments(running: Document, proposal: Document, options: DiffOptions): DocumentDiff {
  const replaced = options.replaced ?? [];
  const before = withStandIns(running, replaced);
  const after = wordedAs(before, withStandIns(proposal, replaced), options.k0sVersion);
  const found = letGo(followUpgrade(diffFields(before, after), after, options), options);
  const { changes, gone } = found;
  const addresses = options.addresses ?? {};
  const configs = { running: configOf(running, addresses), proposal: configOf(proposal, addresses) };
  const charts = chartNames(configs.proposal);
  const vanished = vanishedCharts(gone, { before: chartNames(configs.running), after: charts }, options);
  const removed = findRemoved({ running, proposal }, gone, vanished, options);
  const isRefusedClass = changes.some((change) => change.class === "immutable" || change.class === "own-verb");
  const isPatched = changes.some((change) => change.path === "k0s.patch");
  const overrides = isPatched
    ? changedOverrides(
        { config: configs.running, plain: configOf(withoutPatch(running), addresses) },
        { config: configs.proposal, plain: configOf(withoutPatch(proposal), addresses) },
      )
    : [];
  const mustOwn = overrides.length > 0 && options.ownPatch !== true;
  const isHandedOverEdited = isEdited(options.handedOver, found);
  const isRefused = isRefusedClass || removed.length > 0 || mustOwn || isHandedOverEdited;
  const reason = isHandedOverEdited ? "handed-over" : mustOwn ? "patch-overrides" : undefined;
  const fields = changes
    .map((change) => publicChange(change, options.fingerprintKey, options))
    .concat(options.secretChanges ?? [], options.addressChange ?? [])
    .toSorted((a, b) => (a.path < b.path ? -1 : 1));
  const isSameForK0s = (): boolean =>
    options.addressChange === undefined &&
    isSameConfig(configs.running, configs.proposal) &&
    isSame(renderOutbound(running), renderOutbound(proposal)) &&
    isSame(renderKubelet(running, addresses), renderKubelet(proposal, addresses));
  const doesRestart = fields.length > 0 && !isRefused && (fields.some(isPassword) || !isSameForK0s());
  return {
    result: resultOf(fields, isRefused),
    ...(reason === undefined ? {} : { reason }),
    fields,
    removed,
    overrides,
    charts,
    vanished,
    moved: [...new Set(fields.flatMap(({ path, hint }) => (hint === undefined ? [] : (movedAddon(path) ?? []))))],
    restarts: doesRestart ? [unitOf(proposal)] : [],
  };
}

function resultOf(changes: readonly FieldChange[], isRefused: boolean): DocumentDiff["result"] {
  if (isRefused) return "refused";
  if (changes.length === 0) return "unchanged";
  return changes.some((change) => change.class === "guarded") ? "guarded" : "reconcilable";
}
