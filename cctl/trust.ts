/**
 * Knowing a node that somebody else claimed: whose store was made before, or who lost it, compares the fingerprint too.
 * A node that is known already is known at its new address by the same fingerprint, and keeps its name.
 */
import { API_PORT } from "../contract/wire.ts";
import { type AppError, fail } from "../kit/app-error.ts";
import { type Result, ok } from "../kit/result.ts";
import { formatAddress, isFingerprint, parseAddress } from "../kit/node-address.ts";
import type { Arguments } from "./arguments.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { learnFingerprint } from "./fingerprint.ts";
import { printable } from "./printable.ts";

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
  const address = parseAddress(given.positionals[0] ?? "", API_PORT);
  if (!address.ok) return fail("usage", address.error);
  const wanted = given.flags.get("fingerprint");
  if (wanted !== undefined && !isFingerprint(wanted)) {
    return fail("usage", `'${wanted}' is no fingerprint: wanted SHA256: and 43 characters`);
  }
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const fingerprints = known.value.map((node) => node.fingerprint);
  const fingerprint = await learnFingerprint(context, address.value, wanted, fingerprints);
  if (!fingerprint.ok) return fingerprint;
  const where = formatAddress(address.value);
  const name = given.flags.get("name");
  const pin = { address: where, fingerprint: fingerprint.value, ...(name === undefined ? {} : { name }) };
  const pinned = await context.store.pin(pin, context.clock);
  if (!pinned.ok) return pinned;
  const called = pinned.value === undefined ? where : printable(pinned.value);
  context.io.out(`${where} is known by ${fingerprint.value}\nNext: cctl status ${called}\n`);
  return ok(exitStatus.done);
}
