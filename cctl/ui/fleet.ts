/**
 * The nodes of the page, and the last look at each. A status costs a node real work, so a node is asked only while a page
 * asks here, once for all tabs; and nobody waits for it: the page gets what is known, and the answer with its next call.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { isOver } from "../../state/model.ts";
import { clientFor } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { NONE_KNOWN, type PinnedNode, eachOnce } from "../store/pins.ts";
import { lookAt } from "./look-at.ts";
import { unattended } from "./unattended.ts";
import type { Look, Seen } from "./views/look.ts";

export const LOOK_EVERY_MS = { atRest: 15_000, busy: 3_000, urgent: 1_000 } as const;
/** What is older says nothing of now: the tab was hidden, or the node is slow. */
const STALE_MS = 25_000;

export interface Fleet {
  /** At once; begins the looks that are due. `isUrgent`: a person asks for them. */
  readonly glance: (isUrgent: boolean) => Promise<Result<readonly Seen[], AppError>>;
  /** The same, and nobody is asked. */
  readonly known: () => Promise<Result<readonly Seen[], AppError>>;
  /** The node is being changed, or was: it is looked at soon. */
  readonly stir: (address: string) => void;
  /** What cctl would have said on a terminal. */
  readonly warning: () => string | undefined;
}

interface Entry {
  look?: Look;
  looks: number;
  isAsked: boolean;
  isStirred: boolean;
}

/** Without names: all that the store knows, also those that it learns of later. */
export async function openFleet(context: Context, names: readonly string[]): Promise<Result<Fleet, AppError>> {
  const { clock, store } = context;
  const chosen = await fingerprintsOf(context, names);
  if (!chosen.ok) return chosen;
  const entries = new Map<string, Entry>();
  let warning: string | undefined;
  const members = async (): Promise<Result<readonly PinnedNode[], AppError>> => {
    const known = await store.nodes();
    if (!known.ok) return known;
    return ok(eachOnce(known.value).filter(({ fingerprint }) => names.length === 0 || chosen.value.has(fingerprint)));
  };
  const entryOf = (address: string): Entry => {
    const entry = entries.get(address) ?? { looks: 0, isAsked: false, isStirred: false };
    entries.set(address, entry);
    return entry;
  };
  // By both clocks: the monotonic one stands still while a laptop sleeps.
  const ageOf = (look: Look | undefined): number =>
    look === undefined ? Infinity : Math.max(clock.monotonicMs() - look.monotonicMs, clock.nowMs() - look.atMs);
  const seen = ({ address, name = address }: PinnedNode): Seen => {
    const { look, looks } = entryOf(address);
    const ageMs = ageOf(look);
    return { address, name, looks, look, ageMs, isStale: ageMs > STALE_MS };
  };
  const lookIfDue = async (address: string, isUrgent: boolean): Promise<void> => {
    const entry = entryOf(address);
    const isBusy = entry.look?.watched !== undefined && !isOver(entry.look.watched.operation.phase);
    const pace = isUrgent || entry.isStirred ? "urgent" : isBusy ? "busy" : "atRest";
    if (entry.isAsked || ageOf(entry.look) < LOOK_EVERY_MS[pace]) return;
    entry.isAsked = true;
    entry.isStirred = false;
    entry.look = await lookAt(context, address, entry.look, (said) => (warning = said));
    entry.looks += 1;
    entry.isAsked = false;
  };
  const first = await members();
  if (!first.ok) return first;
  if (first.value.length === 0) return err(NONE_KNOWN);
  return ok({
    async glance(isUrgent) {
      const all = await members();
      if (!all.ok) return all;
      for (const { address } of all.value) void lookIfDue(address, isUrgent);
      return ok(all.value.map(seen));
    },
    async known() {
      const all = await members();
      return all.ok ? ok(all.value.map(seen)) : all;
    },
    stir: (address) => void (entryOf(address).isStirred = true),
    warning: () => warning,
  });
}

async function fingerprintsOf(context: Context, names: readonly string[]): Promise<Result<Set<string>, AppError>> {
  const fingerprints = new Set<string>();
  for (const name of names) {
    // Refuses what every command refuses, in the same words.
    const client = await clientFor(unattended(context), name);
    if (!client.ok) return client;
    const target = await context.store.resolve(name);
    if (target.ok && target.value.pinned !== undefined) fingerprints.add(target.value.pinned.fingerprint);
  }
  return ok(fingerprints);
}
