/** Chooses a node's local name after its fingerprint has been verified. A name never makes a fingerprint trusted. */
import type { AppError } from "../../lib/core/app-error.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import {
  LOCAL_NODE_NAME_RULE,
  type PinnedNode,
  type ResolvedNode,
  nodeHasName,
  isNameShared,
  isValidLocalNodeName,
} from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";

const PROBE_TIMEOUT_MS = 3_000;

export interface NodeToPin {
  /** The node as the operator typed it: an address, or the name it had before. */
  readonly typed: string;
  readonly target: ResolvedNode;
  readonly fingerprint: string;
  /** The value of `--name`. */
  readonly chosen: string | undefined;
  /** The node name in the node's document. */
  readonly suggested?: string | undefined;
}

/**
 * Pins the node's fingerprint in the cctl store and returns its local name. Reports on standard error any entry or name
 * that this replaces.
 */
export async function pinAndNameNode(
  context: CctlContext,
  node: NodeToPin,
): Promise<Result<string | undefined, AppError>> {
  const { store, clock } = context;
  const { fingerprint, target } = node;
  const known = await store.nodes();
  if (!known.ok) return known;
  const address = formatNodeAddress(target.address);
  const previousPin = target.pinned;
  const chosen =
    node.chosen ?? (previousPin !== undefined && nodeHasName(previousPin, node.typed) ? previousPin.name : undefined);
  const sameNodePins = known.value.filter((each) => each.fingerprint === fingerprint);
  const desiredName = chosen ?? node.suggested ?? (sameNodePins.length > 0 ? undefined : previousPin?.name);
  // A name that several clusters use is taken from none of them.
  const nameHolders = (isNameShared(known.value, desiredName) ? [] : known.value).filter(
    (each) =>
      desiredName !== undefined &&
      each.name === desiredName &&
      each.address !== address &&
      !sameNodePins.includes(each),
  );
  const liveHolder = chosen === undefined ? await findLiveNode(context, nameHolders) : undefined;
  const name = liveHolder === undefined ? desiredName : undefined;
  const pinned = await store.pin({ address, fingerprint, ...(name === undefined ? {} : { name }) }, clock);
  if (!pinned.ok) return pinned;

  const note = (text: string): void => context.io.err(`cctl: note: ${escapeControlChars(text)}\n`);
  if (previousPin?.name !== undefined && previousPin.fingerprint !== fingerprint) {
    note(
      previousPin.name === pinned.value
        ? `the node keeps the name ${previousPin.name} (previous fingerprint: ${previousPin.fingerprint}); if this is a different machine: cctl rename ${previousPin.name} NAME`
        : `this address used to belong to ${previousPin.name}; if that node has moved: cctl trust ADDR --name ${previousPin.name} --fingerprint ${previousPin.fingerprint}`,
    );
  }
  for (const { address: other, name: previousName } of sameNodePins.filter((each) => each.address !== address)) {
    if (previousName !== undefined && previousName === pinned.value)
      note(`${previousName} has moved from ${other} to ${address}`);
    else if (previousName !== undefined || pinned.value === undefined)
      note(`this node is also listed at ${other}; if it no longer uses that address: cctl forget ${other}`);
  }
  // The node is already claimed, so this only warns about a name that `cctl rename` would refuse.
  if (node.chosen !== undefined && !isValidLocalNodeName(node.chosen)) {
    note(
      `'${node.chosen}' is hard to use as a node name: expected ${LOCAL_NODE_NAME_RULE}; to change it: cctl rename ${address} NAME`,
    );
  }
  if (liveHolder !== undefined) {
    note(
      `the name ${desiredName} stays with the node that responds at ${liveHolder.address}; to name this node: cctl rename ${address} NAME`,
    );
    return pinned;
  }
  for (const holder of nameHolders) {
    const unnamed = await store.rename(holder.address, undefined, clock);
    if (!unnamed.ok) return unnamed;
    note(
      `the name ${desiredName} used to belong to the node at ${holder.address}; if that node is gone: cctl forget ${holder.address}`,
    );
  }
  return pinned;
}

/**
 * Returns the first node that still presents its pinned fingerprint. Such a node was not reinstalled; it merely shares
 * a host name with the new one.
 */
async function findLiveNode(
  { store, io, openConnection }: CctlContext,
  nodes: readonly PinnedNode[],
): Promise<PinnedNode | undefined> {
  for (const node of nodes) {
    const target = await store.resolve(node.address);
    if (!target.ok) continue;
    const { fingerprint } = node;
    const options = { address: target.value.address, fingerprint, timeoutMs: PROBE_TIMEOUT_MS, signal: io.signal };
    const opened = await openConnection(options);
    if (opened.ok) opened.value.close();
    if (opened.ok || io.signal.aborted) return node;
  }
  return undefined;
}
