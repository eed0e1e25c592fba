/** The nodes that are known here, and which of them a name or an address means. */
import { isIP } from "node:net";
import { API_PORT } from "../contract/wire.ts";
import { type AppError, appError, fail } from "../kit/app-error.ts";
import { type NodeAddress, formatAddress, parseAddress } from "../kit/node-address.ts";
import { type Result, ok } from "../kit/result.ts";

export interface PinnedNode {
  /** `host:port`, as formatAddress writes it. */
  readonly address: string;
  readonly fingerprint: string;
  readonly name?: string;
}

/** What needs no quotes in a shell, and is neither a flag nor an IP address. */
export const isName = (text: string): boolean => /^[A-Za-z0-9][\w.-]{0,252}$/.test(text) && isIP(text) === 0;

export interface Target {
  readonly address: NodeAddress;
  readonly pinned?: PinnedNode;
}

/** A name goes with the fingerprint: one node has it at its latest address, and another node may have it too. */
export function withPinned(known: readonly PinnedNode[], node: PinnedNode): readonly PinnedNode[] {
  const own = known.filter(({ fingerprint }) => fingerprint === node.fingerprint);
  const here = own.find(({ address }) => address === node.address);
  const name = node.name ?? here?.name ?? own.find((each) => each.name !== undefined)?.name;
  const others = known
    .filter(({ address }) => address !== node.address)
    .map((each) =>
      each.fingerprint === node.fingerprint && each.name === name
        ? { address: each.address, fingerprint: each.fingerprint }
        : each,
    );
  const pinned = { address: node.address, fingerprint: node.fingerprint, ...(name === undefined ? {} : { name }) };
  return [...others, pinned].sort((a, b) => (a.address < b.address ? -1 : 1));
}

/** By name, without the addresses that a named node had before. */
export function eachOnce(known: readonly PinnedNode[]): readonly PinnedNode[] {
  const called = ({ name, address }: PinnedNode): string => name ?? address;
  return known
    .filter((node) => !known.some((other) => isFormer(node, other)))
    .toSorted((a, b) => called(a).localeCompare(called(b), "en", { numeric: true }));
}

const isFormer = (entry: PinnedNode, node: PinnedNode): boolean =>
  entry.name === undefined && node.name !== undefined && entry.fingerprint === node.fingerprint;

export function resolveIn(known: readonly PinnedNode[], text: string): Result<Target, AppError> {
  const named = known.filter(({ name }) => name !== undefined && name === text);
  if (named.length > 1) {
    return fail("usage", `${named.length} nodes are called '${text}'`, {
      details: named.map(({ address }) => address),
      hint: "give the address; cctl forget ADDR forgets one that is gone",
    });
  }
  const parsed = parseAddress(named[0]?.address ?? text, API_PORT);
  if (!parsed.ok) return { ok: false, error: appError("usage", parsed.error) };
  const key = formatAddress(parsed.value);
  const pinned = known.find(({ address }) => address === key);
  return ok({ address: parsed.value, ...(pinned === undefined ? {} : { pinned }) });
}
