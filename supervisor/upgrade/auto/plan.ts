/**
 * What a controller does next for the workers that have asked. All of it follows from their Nodes and the Lease, so any controller
 * goes on after a cut. A worker can write what it likes on its Node: the limits of its turn rest on the Lease alone.
 */
import { compareK0s } from "../../../lib/bundle/index-select.ts";
import type {
  Asker,
  AskerChange,
  LeaseRecord,
  NodeTrial,
  TurnRequest,
  TurnVerdict,
  UpgradeLease,
} from "../../../k0s/cluster/model.ts";
import { FOR_UPGRADE } from "../../../k0s/nodes/parse.ts";
import { type AppError, appError, inOneLine } from "../../../lib/core/app-error.ts";

const MINUTE_MS = 60_000;
/** How long the Lease is taken for a worker. It is never renewed. */
export const TURN_MS = 50 * MINUTE_MS;
/** What must be left of it for a drain, a slow server's boot, the trial and the boot back. */
const NEEDED_MS = 40 * MINUTE_MS;
/** No worker has two turns in a row within this time, so there is always a gap for the others. */
const REST_MS = 60 * MINUTE_MS;
/** A refusal goes into an annotation, and that of a drain names every pod that stays. */
const MESSAGE_LENGTH = 2000;

export interface Outlook {
  /** This controller. */
  readonly own: { readonly name: string; readonly k0sVersion: string; readonly isBusy: boolean };
  /** How many the cluster has; Infinity where that is not known. */
  readonly controllers: number;
  readonly record: LeaseRecord;
  readonly nowMs: number;
}

export type GrantStep = { readonly node: Asker } & (
  | { readonly kind: "change"; readonly change: AskerChange }
  | { readonly kind: "release"; readonly holder: string; readonly failed?: NodeTrial }
  | { readonly kind: "take"; readonly holder: string }
  | { readonly kind: "drain"; readonly holder: string; readonly request: TurnRequest }
);

const holderOf = (worker: string, controller: string): string => `the timer of ${worker} (through ${controller})`;
const isTurnOf = (worker: string, holder = ""): boolean => holder.startsWith(`the timer of ${worker} (through `);
const hasTurnsCordon = ({ name, cordonedBy }: Asker): boolean =>
  isTurnOf(name, cordonedBy) && cordonedBy.endsWith(FOR_UPGRADE);

type Refused = Extract<TurnVerdict, { readonly state: "refused" }>;

export const refused = (reason: Refused["reason"], message: string): Refused => ({
  state: "refused",
  reason,
  message: message.slice(0, MESSAGE_LENGTH),
});

/** A worker's word holds other workers back, and no controller. */
export function failedElsewhere(
  { failed }: LeaseRecord,
  role: NodeTrial["role"],
  version: string,
): AppError | undefined {
  const trial = failed.find((one) => one.version === version && (one.role === "controller" || role === "worker"));
  if (trial === undefined) return undefined;
  return appError("failed-elsewhere", `release ${version} has failed its trial on ${trial.node}`, {
    hint: "cctl upgrade starts it all the same",
  });
}

/** What earlier turns have left is cleared before a new one begins, since that drains into those nodes. */
export function nextStep(askers: readonly Asker[], outlook: Outlook): GrantStep | undefined {
  const { lease } = outlook.record;
  const steps = askers.flatMap(
    (node) =>
      (lease !== undefined && isTurnOf(node.name, lease.holder)
        ? duringTurn(node, lease, outlook)
        : outsideTurn(node, outlook)) ?? [],
  );
  return steps.find(({ kind }) => kind !== "take" && kind !== "drain") ?? steps[0];
}

function duringTurn(node: Asker, { holder, untilMs }: UpgradeLease, outlook: Outlook): GrantStep | undefined {
  const { own, nowMs } = outlook;
  const { request, answer, failed } = node;
  if (answer?.state === "granted" && answer.id === request?.id) return undefined;
  if (answer?.state !== "granted" && answer?.state !== "refused") {
    // The other controller may be draining, and its kubectl would cordon again what this one uncordons.
    if (holder !== holderOf(node.name, own.name)) return undefined;
    if (request !== undefined && untilMs - nowMs >= NEEDED_MS && isAgreed(node, request, outlook)) {
      return own.isBusy ? undefined : { kind: "drain", node, holder, request };
    }
  }
  // The Lease last: the next node drains into this one.
  if (hasTurnsCordon(node)) return { kind: "change", node, change: { isUncordoned: true } };
  if (failed === undefined) return { kind: "release", node, holder };
  return { kind: "release", node, holder, failed: { role: "worker", node: node.name, version: failed } };
}

function outsideTurn(node: Asker, outlook: Outlook): GrantStep | undefined {
  const { own, record } = outlook;
  const { request, answer } = node;
  const change = (what: AskerChange): GrantStep => ({ kind: "change", node, change: what });
  const isCordoned = hasTurnsCordon(node);
  // Whoever holds the Lease may have taken the cordon over.
  if (isCordoned && record.lease === undefined) return change({ isUncordoned: true });
  const settled = isCordoned ? {} : ({ isSettled: true } as const);
  const state = answer?.id === request?.id ? answer?.state : undefined;
  if (request === undefined || state === "granted" || state === "refused") {
    return isCordoned ? undefined : change(settled);
  }
  const { id } = request;
  const refusal =
    state === "draining" ? refused("controllers", "its drain was cut off") : objectionTo(node, request, outlook);
  if (refusal !== undefined) return change({ answer: { id, ...refusal }, ...settled });
  // A controller in the midst of an operation may be on trial with its k0s, and could begin no drain.
  if (own.isBusy) return undefined;
  if (isAgreed(node, request, outlook)) return { kind: "take", node, holder: holderOf(node.name, own.name) };
  const by = seenBy(node);
  return by.includes(own.name) ? undefined : change({ answer: { id, state: "seen", by: [...by, own.name] } });
}

const seenBy = ({ request, answer }: Asker): readonly string[] =>
  answer?.state === "seen" && answer.id === request?.id ? answer.by : [];

/** A controller knows no k0s but its own, so for a newer one each has to speak for itself before the drain. */
const isAgreed = (node: Asker, { id, newerK0s }: TurnRequest, { controllers }: Outlook): boolean =>
  newerK0s === undefined ||
  seenBy(node).length >= controllers ||
  (node.answer?.state === "draining" && node.answer.id === id);

function objectionTo(node: Asker, { version, newerK0s }: TurnRequest, outlook: Outlook): Refused | undefined {
  const { own, record, nowMs } = outlook;
  const { lease, last } = record;
  const failed = failedElsewhere(record, "worker", version);
  if (failed !== undefined) return refused("failed-elsewhere", inOneLine(failed));
  if (lease !== undefined) return refused("lease", `${lease.holder} upgrades this cluster`);
  if (newerK0s !== undefined && compareK0s(newerK0s, own.k0sVersion) > 0) {
    const newer = `release ${version} has k0s ${newerK0s}, and the controller ${own.name} runs ${own.k0sVersion}`;
    return refused("controllers", `${newer}; a worker is never newer than its controllers`);
  }
  if (!node.isReady) return refused("cluster", `${node.name} is not Ready, and so can't be drained`);
  if (last !== undefined && isTurnOf(node.name, last.holder) && nowMs < last.renewedMs + REST_MS) {
    return refused("lease", `${node.name} had the last turn, less than an hour ago`);
  }
  return undefined;
}
