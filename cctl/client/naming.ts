/** What a node is called once its fingerprint has been compared. A name never makes a fingerprint trusted. */
import { openConnection } from "../../lib/client/connection.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatAddress } from "../../lib/core/node-address.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Context } from "../cli/context.ts";
import { NAME_WANTED, type PinnedNode, type Target, isCalled, isName } from "../store/pins.ts";
import { printable } from "../output/printable.ts";

const ANSWER_WITHIN_MS = 3_000;

export interface Newcomer {
  /** As the operator named it: an address, or the name of the node that it was before. */
  readonly typed: string;
  readonly target: Target;
  readonly fingerprint: string;
  /** `--name` */
  readonly chosen: string | undefined;
  /** The name in its document. */
  readonly suggested?: string | undefined;
}

/** Pins it, and says on standard error what that took from the store. The value is what it is called now. */
export async function pinWithName(context: Context, node: Newcomer): Promise<Result<string | undefined, AppError>> {
  const { store, clock } = context;
  const { fingerprint, target } = node;
  const known = await store.nodes();
  if (!known.ok) return known;
  const address = formatAddress(target.address);
  const before = target.pinned;
  const chosen = node.chosen ?? (before !== undefined && isCalled(before, node.typed) ? before.name : undefined);
  const own = known.value.filter((each) => each.fingerprint === fingerprint);
  const wanted = chosen ?? node.suggested ?? (own.length > 0 ? undefined : before?.name);
  const holders = known.value.filter(
    (each) => wanted !== undefined && each.name === wanted && each.address !== address && !own.includes(each),
  );
  const alive = chosen === undefined ? await answering(context, holders) : undefined;
  const name = alive === undefined ? wanted : undefined;
  const pinned = await store.pin({ address, fingerprint, ...(name === undefined ? {} : { name }) }, clock);
  if (!pinned.ok) return pinned;

  const note = (text: string): void => context.io.err(`cctl: note: ${printable(text)}\n`);
  if (before?.name !== undefined && before.fingerprint !== fingerprint) {
    note(
      before.name === pinned.value
        ? `it keeps the name ${before.name}, which stood for ${before.fingerprint}; for another machine: cctl rename ${before.name} NAME`
        : `${before.name} was known at this address; if it is elsewhere now: cctl trust ADDR --name ${before.name} --fingerprint ${before.fingerprint}`,
    );
  }
  for (const { address: other, name: was } of own.filter((each) => each.address !== address)) {
    if (was !== undefined && was === pinned.value) note(`${was} has moved from ${other} to ${address}`);
    else if (was !== undefined || pinned.value === undefined)
      note(`it is known at ${other} too; if it has left that address: cctl forget ${other}`);
  }
  // The first release took any name, so it is not refused as `cctl rename` refuses it.
  if (node.chosen !== undefined && !isName(node.chosen)) {
    note(`'${node.chosen}' is hard to use as a name: wanted ${NAME_WANTED}; cctl rename ${address} NAME gives it one`);
  }
  if (alive !== undefined) {
    note(`${wanted} stays the node that answers at ${alive.address}; name this one: cctl rename ${address} NAME`);
    return pinned;
  }
  for (const holder of holders) {
    const unnamed = await store.rename(holder.address, undefined, clock);
    if (!unnamed.ok) return unnamed;
    note(`${wanted} was the node at ${holder.address}; if that one is gone: cctl forget ${holder.address}`);
  }
  return pinned;
}

/** The first of them that still shows its fingerprint: it was not reinstalled, and only has the same host name. */
async function answering({ store, io }: Context, nodes: readonly PinnedNode[]): Promise<PinnedNode | undefined> {
  for (const node of nodes) {
    const target = await store.resolve(node.address);
    if (!target.ok) continue;
    const { fingerprint } = node;
    const options = { address: target.value.address, fingerprint, timeoutMs: ANSWER_WITHIN_MS, signal: io.signal };
    const opened = await openConnection(options);
    if (opened.ok) opened.value.close();
    if (opened.ok || io.signal.aborted) return node;
  }
  return undefined;
}
