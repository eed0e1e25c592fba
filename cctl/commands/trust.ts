/**
 * Implements `cctl trust`, which pins an already claimed node that this cctl store does not know, after verifying its
 * fingerprint. A known node at a new address is recognized by its fingerprint and keeps its name.
 */
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type NodeApiEndpoint, formatNodeAddress, isFingerprint } from "../../lib/core/node-address.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { obtainVerifiedFingerprint } from "../shell/fingerprint.ts";
import { pinAndNameNode } from "../nodes/naming.ts";
import { describeMediaTrust } from "../media/model.ts";
import { proveBootedFromMedia } from "../media/prove.ts";
import { nodeHasName } from "../store/pins.ts";
import { readNodeSelector } from "../store/store.ts";
import { printOutcome } from "../shell/change.ts";

export const trustCommand: CctlCommand = {
  words: ["trust"],
  operands: "ADDR",
  summary: "Add a node already claimed with your CA, or update a node's address",
  example: "cctl trust 10.0.0.5 --name node1",
  flags: [
    {
      name: "fingerprint",
      value: "SHA256:…",
      help: "Save this fingerprint without connecting (default: prompt to compare)",
    },
    { name: "name", value: "NAME", help: "Set the node's local name" },
  ],
  run: trust,
};

async function trust(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [typed = ""] = args.positionals;
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const expectedFingerprint = args.flags.get("fingerprint");
  if (expectedFingerprint !== undefined && !isFingerprint(expectedFingerprint)) {
    return fail("usage", `invalid fingerprint '${expectedFingerprint}': expected SHA256: followed by 43 characters`);
  }
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const { pinned: before } = target.value;
  // If the operator typed a name, only that node's fingerprint is accepted without a prompt, so another known node
  // cannot silently take its place.
  const candidates = before !== undefined && nodeHasName(before, typed) ? [before] : known.value;
  const fingerprints = candidates.map((node) => node.fingerprint);
  // A media key is shared by many machines, so it never replaces an existing pin.
  const isUnknown = before === undefined && expectedFingerprint === undefined;
  const proven = isUnknown ? await tryMediaProof(context, target.value.address) : undefined;
  const expected = expectedFingerprint ?? proven;
  const fingerprint = await obtainVerifiedFingerprint(context, target.value, expected, fingerprints);
  if (!fingerprint.ok) return fingerprint;
  const formattedAddress = formatNodeAddress(target.value.address);
  const chosen = args.flags.get("name");
  const pinned = await pinAndNameNode(context, { typed, target: target.value, fingerprint: fingerprint.value, chosen });
  if (!pinned.ok) return pinned;
  const displayName = await readNodeSelector(context.store, {
    address: formattedAddress,
    ...(pinned.value !== undefined && { name: pinned.value }),
  });
  const text = `trusted ${formattedAddress} with fingerprint ${fingerprint.value}\nNext: cctl status ${displayName}\n`;
  const data = { address: formattedAddress, fingerprint: fingerprint.value, name: pinned.value };
  return printOutcome(context, ok({ text, data }));
}

/** Returns the fingerprint of a node that booted from one of the store's ISOs. After any failure, the prompt remains. */
async function tryMediaProof(context: CctlContext, address: NodeApiEndpoint): Promise<string | undefined> {
  const proven = await proveBootedFromMedia(context, address, undefined);
  if (!proven.ok && proven.error.code === "store")
    context.io.err(`cctl: warning: failed to read the media keys: ${formatError(proven.error)}\n`);
  if (!proven.ok || proven.value === undefined) return undefined;
  context.io.err(`${formatNodeAddress(address)} booted from your media: ${describeMediaTrust(proven.value.origin)}\n`);
  return proven.value.fingerprint;
}
