/**
 * Knowing a node that somebody else claimed: whose store was made before, or who lost it, compares the fingerprint too.
 * A node that is known already is known at its new address by the same fingerprint, and keeps its name.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { formatAddress, isFingerprint } from "../../lib/core/node-address.ts";
import type { Arguments } from "../cli/arguments.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { learnFingerprint } from "../client/fingerprint.ts";
import { pinWithName } from "../client/naming.ts";
import { isCalled, typedAs } from "../store/pins.ts";

export const trustCommand: CctlCommand = {
  words: ["trust"],
  operands: "ADDR",
  summary: "know a node that was claimed from elsewhere with the same CA, or one that has another address now",
  flags: [
    { name: "fingerprint", value: "SHA256:…", help: "of the node; without it you are asked to compare" },
    { name: "name", value: "NAME", help: "what you call it here" },
  ],
  run: trust,
};

async function trust(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const [typed = ""] = given.positionals;
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const wanted = given.flags.get("fingerprint");
  if (wanted !== undefined && !isFingerprint(wanted)) {
    return fail("usage", `'${wanted}' is no fingerprint: wanted SHA256: and 43 characters`);
  }
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const { pinned: before } = target.value;
  // A name means its own node: another known one at that address is not let into its place unasked.
  const meant = before !== undefined && isCalled(before, typed) ? [before] : known.value;
  const fingerprints = meant.map((node) => node.fingerprint);
  const fingerprint = await learnFingerprint(context, target.value, wanted, fingerprints);
  if (!fingerprint.ok) return fingerprint;
  const where = formatAddress(target.value.address);
  const chosen = given.flags.get("name");
  const pinned = await pinWithName(context, { typed, target: target.value, fingerprint: fingerprint.value, chosen });
  if (!pinned.ok) return pinned;
  const called = typedAs({ address: where, ...(pinned.value !== undefined && { name: pinned.value }) });
  context.io.out(`${where} is known by ${fingerprint.value}\nNext: cctl status ${called}\n`);
  return ok(exitStatus.done);
}
