/** The nodes that are known here, and which of them a name or an address means. */
import { isIP } from "node:net";
import { nearest } from "../../config/names.ts";
import { API_PORT } from "../../api/wire.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type NodeAddress, formatAddress, parseAddress } from "../../lib/core/node-address.ts";
import { type Result, ok } from "../../lib/core/result.ts";

export interface PinnedNode {
  /** `host:port`, as formatAddress writes it. */
  readonly address: string;
  readonly fingerprint: string;
  readonly name?: string;
}

/** What needs no quotes in a shell, and is neither a flag nor an IP address. */
export const isName = (text: string): boolean => /^[A-Za-z0-9][\w.-]{0,252}$/.test(text) && isIP(text) === 0;

export const NAME_WANTED = "letters, digits, '-', '_' and '.', and no IP address";

export interface Target {
  readonly address: NodeAddress;
  readonly pinned?: PinnedNode;
}

export const labelOf = ({ name, address }: PinnedNode): string =>
  name === undefined ? address : `${name} (${address})`;

/** What stands for it in a command that is suggested. */
export const typedAs = ({ name, address }: Pick<PinnedNode, "name" | "address">): string =>
  name !== undefined && isName(name) ? name : address;

/** An error of the node with this label, for a sentence that has named it already. */
export function saidOf(label: string, error: AppError): AppError {
  for (const each of label.split(", ")) {
    // A refusal begins with its name or address, what cctl says of it with both.
    const beginnings = [`${each} `, ...each.split(/ \(|\)$/).map((part) => `${part}: `)];
    const found = beginnings.find((beginning) => error.message.startsWith(beginning));
    if (found === undefined) continue;
    return { ...error, message: `${found.endsWith(": ") ? "" : "it "}${error.message.slice(found.length)}` };
  }
  return error;
}

export const NONE_KNOWN = appError("usage", "no node is known here yet", { hint: "cctl enroll ADDR claims one" });

/** A name goes with the fingerprint: one node has it at its latest address, and another node may have it too. */
export function withPinned(known: readonly PinnedNode[], node: PinnedNode): readonly PinnedNode[] {
  const own = known.filter(({ fingerprint }) => fingerprint === node.fingerprint);
  const here = own.find(({ address }) => address === node.address);
  const name = node.name ?? here?.name ?? own.find((each) => each.name !== undefined)?.name;
  // Nobody shows a reinstalled node's old fingerprint any more, at whatever address.
  const was = known.find((each) => each.address === node.address && each.name === name && !own.includes(each));
  const others = (was === undefined ? known : without(known, was))
    .filter(({ address }) => address !== node.address)
    .map((each) =>
      each.fingerprint === node.fingerprint && each.name === name
        ? { address: each.address, fingerprint: each.fingerprint }
        : each,
    );
  const pinned = { address: node.address, fingerprint: node.fingerprint, ...(name === undefined ? {} : { name }) };
  return [...others, pinned].sort((a, b) => (a.address < b.address ? -1 : 1));
}

export const namedFirst = (pins: readonly PinnedNode[]): readonly PinnedNode[] =>
  pins.toSorted((a, b) => Number(a.name === undefined) - Number(b.name === undefined));

const inOrder = <T>(all: readonly T[], called: (each: T) => string): readonly T[] =>
  all.toSorted((a, b) => called(a).localeCompare(called(b), "en", { numeric: true }));

/** What is listed, by name: all but the addresses that a named node had before. */
export const eachOnce = (known: readonly PinnedNode[]): readonly PinnedNode[] =>
  inOrder(
    known.filter((node) => !known.some((other) => isFormer(node, other))),
    ({ name, address }) => name ?? address,
  );

/** What is changed: a node, with every address at which it may answer. */
export interface KnownNode {
  readonly fingerprint: string;
  /** As it is shown. */
  readonly label: string;
  /** The one that has its name first. */
  readonly addresses: readonly string[];
}

export function knownNodes(known: readonly PinnedNode[]): readonly KnownNode[] {
  const nodes = [...Map.groupBy(namedFirst(known), ({ fingerprint }) => fingerprint)].map(([fingerprint, own]) => ({
    fingerprint,
    label: eachOnce(own).map(labelOf).join(", "),
    addresses: own.map(({ address }) => address),
  }));
  return inOrder(nodes, ({ label }) => label);
}

export const labelsOf = (rows: readonly { readonly node: KnownNode }[]): string =>
  rows.map(({ node }) => node.label).join(", ");

/** For whoever waits for these nodes in vain. */
export function forgetHint(rows: readonly { readonly node: KnownNode }[]): string {
  const [first, second] = rows;
  return first === undefined || second !== undefined
    ? "cctl forget ADDR, if one is gone for good"
    : `cctl forget ${first.node.addresses[0]}, if it is gone for good`;
}

const isFormer = (entry: PinnedNode, node: PinnedNode): boolean =>
  entry.name === undefined && node.name !== undefined && entry.fingerprint === node.fingerprint;

/** Host names know no letter case. */
const isAtHost = ({ address }: PinnedNode, host: string): boolean => address === `${host.toLowerCase()}:${API_PORT}`;

export const isCalled = ({ name }: PinnedNode, text: string): boolean => name?.toLowerCase() === text.toLowerCase();

export function resolveIn(known: readonly PinnedNode[], text: string): Result<Target, AppError> {
  const exact = known.filter(({ name }) => name === text);
  // One that is known as an address stays that.
  const isHost = known.some((node) => isAtHost(node, text));
  const named = exact.length > 0 || isHost ? exact : known.filter((node) => isCalled(node, text));
  if (named.length > 1) {
    return fail("usage", `${named.length} nodes are called '${text}'`, {
      details: named.map(({ address }) => address),
      hint: "give the address; cctl rename ADDR NAME tells them apart, cctl forget ADDR forgets one that is gone",
    });
  }
  const parsed = parseAddress(named[0]?.address ?? text, API_PORT);
  if (!parsed.ok) {
    return fail("usage", parsed.error, text.includes(",") ? { hint: "several nodes have spaces between them" } : {});
  }
  const key = formatAddress(parsed.value);
  const pinned = known.find(({ address }) => address === key);
  return ok({ address: parsed.value, ...(pinned === undefined ? {} : { pinned }) });
}

/** A name leads to one node, so one that another has is refused. */
export function withName(
  known: readonly PinnedNode[],
  address: string,
  name: string | undefined,
): Result<readonly PinnedNode[], AppError> {
  const others = known.filter((each) => each.address !== address);
  const holder = others.find((each) => name !== undefined && isCalled(each, name));
  if (holder !== undefined) {
    return fail("name-taken", `the node at ${holder.address} is called ${holder.name}`, {
      hint: `cctl rename ${holder.address} NAME or cctl forget ${holder.address} frees the name`,
    });
  }
  const own = known.find((each) => each.address === address)?.fingerprint;
  const host = others.find((each) => name !== undefined && isAtHost(each, name) && each.fingerprint !== own);
  if (host !== undefined) {
    return fail("name-taken", `${name} is the address of another node, ${labelOf(host)}`, {
      hint: `if that one is gone: cctl forget ${host.address}`,
    });
  }
  return ok(
    known.map((each) =>
      each.address === address
        ? { address, fingerprint: each.fingerprint, ...(name === undefined ? {} : { name }) }
        : each,
    ),
  );
}

/** With its name go the addresses that it had before. */
export const without = (known: readonly PinnedNode[], node: PinnedNode): readonly PinnedNode[] => {
  const left = known.filter(({ address }) => address !== node.address);
  const isStillNamed = left.some(({ fingerprint, name }) => fingerprint === node.fingerprint && name !== undefined);
  return isStillNamed ? left : left.filter((each) => !isFormer(each, node));
};

/** `text` means none of them: the names that are near it, or else the `hint`. */
export function notKnown(known: readonly PinnedNode[], text: string, message: string, hint: string): AppError {
  const names = eachOnce(known).flatMap(({ name }) => name ?? []);
  // All that are near: n4 is no more n1 than it is n2.
  const near = isName(text) ? names.filter((name) => nearest(text, [name]) !== undefined) : [];
  if (near.length === 0) return appError("not-enrolled", message, { hint });
  return appError("not-enrolled", `no node is called '${text}' here`, {
    hint: `${near.length > 4 ? "" : `did you mean ${near.join(" or ")}? `}cctl nodes lists them`,
  });
}
