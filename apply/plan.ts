/** What an apply would do, in full and without doing it: classes, files, restarts, and what a person would notice. */
import { parse } from "yaml";
import type { Document } from "../config/document.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import type { ReplacedDisk } from "../lib/core/disk.ts";
import type { FieldChange } from "../api/wire.ts";
import type { Secret } from "../lib/core/secret.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { unitOf } from "../k0s/argv.ts";
import type { ChartStanding } from "../k0s/charts/parse.ts";
import { K0S_CONFIG, type K0sUnit } from "../k0s/paths.ts";
import { renderNode, type RenderedNode } from "../provision/parts/render.ts";
import type { HandEdit } from "./keep-hand-edits.ts";
import { diffDocuments, type DocumentDiff } from "./classify.ts";
import { describeConsequences, describeCutOff, describeUndo } from "./consequences.ts";
import { addressChange, describeMove, type Move } from "./move/plan.ts";
import { isSameConfig } from "./overrides.ts";
import { unifiedDiff } from "./show.ts";
import { partsOf } from "../provision/parts/table.ts";
import { secretFields } from "../config/secrets.ts";
import { keyFieldOf } from "../wireguard/render.ts";
import { isSame } from "./canonical.ts";
import { changesPassword, isPasswordField, passwordsIn } from "../provision/outbound/passwords.ts";

/** As recorded in the baseline; never derived again. */
export interface NodeFacts {
  readonly hostname: string;
  readonly machineId: string;
  readonly addresses: RecordedAddresses;
  readonly k0sVersion?: string;
}

export interface PlanInput {
  readonly running: Document;
  readonly proposal: Document;
  readonly node: NodeFacts;
  /** Secret of the node; keys the fingerprints that stand for secrets. */
  readonly fingerprintKey: string;
  /** The operator owns what the patch overrides. */
  readonly ownPatch?: boolean;
  /** The change is taken back unless somebody confirms it. */
  readonly isConfirmed?: boolean;
  readonly replaced?: readonly ReplacedDisk[];
  readonly standings?: ReadonlyMap<string, ChartStanding>;
  readonly handedOver?: string;
  readonly newSecrets?: readonly NewSecret[];
  readonly move?: Move;
}

/** A password or a key of an overlay, where it is to be another one than the node has. */
export interface NewSecret {
  readonly field: string;
  /** The file from which k0s, containerd or networkd reads it. */
  readonly usedIn: string;
  /** For the field's placeholder; absent where the node has made it. */
  readonly secret?: Secret;
  /** As the plan shows it; absent where the documents show it themselves. */
  readonly change?: Pick<FieldChange, "old" | "new">;
  /** Holds it and is rendered from no document, but is written and put back with those that are. */
  readonly file?: RenderedFile;
}

export interface FileChange {
  readonly action: "write" | "remove";
  readonly path: string;
  /** What is written; where it is removed, what the baseline renders. */
  readonly file: RenderedFile;
  readonly diff: string;
  /** The file is not rendered, and so no part of the baseline. */
  readonly isUnrecorded?: true;
}

export interface ApplyPlan {
  readonly diff: DocumentDiff;
  /** Sorted by path; empty when refused or unchanged. */
  readonly files: readonly FileChange[];
  readonly newSecrets?: readonly NewSecret[];
  readonly move?: Move;
  /** Charts that helm has to install or upgrade for it. */
  readonly charts: readonly string[];
  /** Services, without suffix. */
  readonly restarts: readonly K0sUnit[];
  readonly consequences: readonly string[];
  /** Found on the node: what somebody changed by hand and this replaces. */
  readonly handEdits?: readonly HandEdit[];
  /** What an undo would do, when k0s does not come back. */
  readonly undo: readonly string[];
  readonly warnings: readonly Finding[];
}

export function planApply(input: PlanInput): ApplyPlan {
  const { running, proposal, fingerprintKey, newSecrets = [], move } = input;
  // Picked one by one: a recorded baseline passes for NodeFacts and has a document of its own.
  const { hostname, machineId, addresses } = input.node;
  const handedOver = input.handedOver === undefined ? {} : { handedOver: input.handedOver };
  const render = (document: Document, at = addresses): RenderedNode =>
    renderNode({ document, hostname, machineId, addresses: at, ...handedOver });
  const diff = diffDocuments(running, proposal, {
    addresses,
    k0sVersion: input.node.k0sVersion,
    fingerprintKey,
    ownPatch: input.ownPatch === true,
    replaced: input.replaced ?? [],
    secretChanges: newSecrets.flatMap(({ field, usedIn, change }) =>
      change === undefined
        ? []
        : [{ path: field, class: usedIn === K0S_CONFIG || isPasswordField(field) ? "safe" : "guarded", ...change }],
    ),
    ...(move === undefined ? {} : { addressChange: addressChange(move) }),
    ...(input.standings === undefined ? {} : { standings: input.standings }),
    ...handedOver,
  });
  const nothing = { files: [], charts: [], restarts: [], consequences: [], undo: [] };
  if (diff.result === "unchanged") return { diff, ...nothing, warnings: [] };
  const after = render(proposal, move?.addresses);
  if (diff.result === "refused") return { diff, ...nothing, warnings: after.findings };
  const before = render(running);
  const files = changedFiles(before, after, input, diff);
  return {
    diff,
    files,
    newSecrets,
    ...(move === undefined ? {} : { move }),
    charts: changedCharts(diff),
    restarts:
      move !== undefined || partsOf(files).some(({ notice }) => notice === "restart-k0s") ? [unitOf(proposal)] : [],
    consequences: [
      ...describeConsequences(running, proposal, diff),
      ...(move === undefined ? [] : describeMove(proposal, move)),
      ...describeCutOff(partsOf(files)),
    ],
    undo: describeUndo(diff, { fileCount: files.length, isConfirmed: input.isConfirmed === true }),
    warnings: after.findings,
  };
}

function changedFiles(
  before: RenderedNode,
  after: RenderedNode,
  input: PlanInput,
  { fields }: DocumentDiff,
): readonly FileChange[] {
  const key = input.fingerprintKey;
  const old = new Map(before.files.map((file) => [file.path, file]));
  const next = new Map(after.files.map((file) => [file.path, file]));
  const changes: FileChange[] = [];
  for (const [path, file] of next) {
    const known = old.get(path);
    const hasNewPassword = passwordsIn(file).some((field) => changesPassword(fields, field));
    if (known !== undefined && !hasNewPassword && isSameFile(known, file, input)) continue;
    changes.push({ action: "write", path, file, diff: unifiedDiff(path, known?.content, file.content, key) });
  }
  for (const [path, file] of old) {
    if (!next.has(path)) {
      changes.push({ action: "remove", path, file, diff: unifiedDiff(path, file.content, undefined, key) });
    }
  }
  for (const { file } of input.newSecrets ?? []) {
    if (file !== undefined) changes.push({ action: "write", path: file.path, file, diff: "", isUnrecorded: true });
  }
  if (input.move?.unit !== undefined) {
    const { old: text, file } = input.move.unit;
    const diff = unifiedDiff(file.path, text, file.content, key);
    changes.push({ action: "write", path: file.path, file, diff, isUnrecorded: true });
  }
  return changes.toSorted((a, b) => (a.path < b.path ? -1 : 1));
}

/** The key, or its source, that a key file stands for: the rendered text only says where the document has it. */
function keyOf(file: RenderedFile, document: Document): unknown {
  const field = secretFields(document).find(({ path }) => path === keyFieldOf(file));
  return field?.inline?.reveal() ?? field?.source;
}

function isSameFile(a: RenderedFile, b: RenderedFile, { running, proposal, newSecrets = [] }: PlanInput): boolean {
  if (newSecrets.some(({ usedIn }) => usedIn === a.path)) return false;
  if (keyFieldOf(a) !== undefined) return isSame(keyOf(a, running), keyOf(b, proposal));
  if (a.content === b.content && a.mode === b.mode) return true;
  return a.path === K0S_CONFIG && a.mode === b.mode && isSameConfig(parseOwn(a.content), parseOwn(b.content));
}

/** The writer of k0s.yaml makes no key twice, and the library would compare each with all others. */
const parseOwn = (text: string): unknown => parse(text, { uniqueKeys: false });

/** Another URL of a repository alone makes no release. */
function changedCharts(diff: DocumentDiff): readonly string[] {
  if (diff.restarts.length === 0) return [];
  const rendered = new Set(diff.charts);
  const changed = new Set(
    diff.fields.flatMap(
      ({ path }) => /^addons\[([^\]]+)\](?:\.(?:version|values|namespace|chart))?$/.exec(path)?.[1] ?? [],
    ),
  );
  return [...changed].filter((name) => rendered.has(name));
}
