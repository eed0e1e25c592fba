/** Shutting somebody out: written into the store first, and then told to every node that is known here. */
import type { RevokeAnswer } from "../../../api/revocation.ts";
import { type AppError, fail, inOneLine } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { agree } from "../../client/agree.ts";
import { printValue } from "../../client/answers.ts";
import type { Arguments } from "../../cli/arguments.ts";
import { clientFor } from "../../client/client.ts";
import { type CctlCommand, type Context, exitStatus, type Values } from "../../cli/context.ts";
import { forgetHint, type KnownNode, knownNodes, labelsOf, type PinnedNode, saidOf } from "../../store/pins.ts";
import { printable } from "../../output/printable.ts";
import { atSomeAddress } from "../../cluster/each-node.ts";
import type { Store } from "../../store/store.ts";
import { catchingUp, type Reach, tell } from "../../client/send-revocations.ts";
import { choose, type Revoker } from "./choose.ts";
import { ownEntry, readLedger, updateLedger } from "../../store/revocation-ledger.ts";
import {
  type Entry,
  isSameEntry,
  revokedIn,
  unheardBy,
  whoseText,
  withHeard,
  withoutHeard,
  withRevoked,
} from "../../store/revocation-model.ts";
import { entriesText } from "./report.ts";

export const revokeCommand: CctlCommand = {
  words: ["pki", "revoke"],
  operands: "[NAME]",
  summary: "shut the certificates of a name out of all nodes known here; without one, tell all nodes again",
  flags: [
    { name: "file", short: "f", value: "FILE", help: "instead of a name: this certificate; - is standard input" },
    { name: "serial", value: "HEX", help: "instead of a name: the certificate with this serial number" },
  ],
  values: revocable,
  run: revoke,
};

/** Never the certificate of this store, which can't be revoked from it. */
async function revocable(store: Store | undefined): Promise<Values> {
  if (store === undefined) return {};
  const [own, ledger] = await Promise.all([ownEntry(store), readLedger(store)]);
  if (!own.ok || !ledger.ok) return {};
  const open = ledger.value.certificates.filter((one) => one.revoked === undefined && !isSameEntry(one, own.value));
  return { NAME: open.flatMap(({ name }) => name ?? []), HEX: open.map(({ serial }) => serial) };
}

const reach =
  (address: string): Reach =>
  (context) =>
    clientFor(context, address, { isUpgrading: true });

async function readRevoker({ store }: Context): Promise<Result<Revoker, AppError>> {
  const [ca, own, ledger] = await Promise.all([store.readText("ca"), ownEntry(store), readLedger(store)]);
  if (!ca.ok) return ca;
  if (!own.ok) return own;
  if (!ledger.ok) return ledger;
  if (own.value.role !== "admin") {
    return fail("not-authorised", `revoking takes an admin's certificate, and there is none in ${store.dir}`, {
      hint: "cctl pki issue makes one, with the CA key",
    });
  }
  return ok({ operatorCA: ca.value ?? "", own: own.value, ledger: ledger.value });
}

async function revoke(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const revoker = await readRevoker(context);
  if (!revoker.ok) return revoker;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const chosen = await choose(context, given, revoker.value);
  if (!chosen.ok) return chosen;
  const fresh = chosen.value.filter(({ revoked }) => revoked === undefined);
  const at = new Date(context.clock.nowMs()).toISOString();
  const ledger = withRevoked(revoker.value.ledger, fresh, at);
  const all = revokedIn(ledger);
  if (all.length === 0) return fail("usage", "nothing is revoked yet: give NAME, --file FILE or --serial HEX");
  if (fresh.length > 0) {
    (context.output === "text" ? context.io.out : context.io.err)(entriesText(fresh));
    const agreed = await agree(context, `Revoke ${fresh.length === 1 ? "it" : "them"} for good`);
    const written = agreed.ok ? await updateLedger(context, (now) => withRevoked(now, fresh, at)) : agreed;
    if (!written.ok) return written;
  }
  // Also those that have heard: a disk that was put back to an earlier state has the same fingerprint.
  const outcomes = await Promise.all(
    knownNodes(pins.value).map(async (node): Promise<Outcome> => {
      const told = await atSomeAddress(node, (address) => tell(context, reach(address), all));
      // Whoever answers in its place may be the same machine after a reset, and knows nothing then.
      // Nor may the system that a live one installs.
      const isBlank = told.ok ? !told.value.kept : told.error.code === "wrong-peer";
      const lacks = isBlank ? all : told.ok ? [] : unheardBy(ledger, node.fingerprint);
      const outcome = { node, told, lacks };
      if (context.output === "text") context.io.out(`${printable(node.label)}: ${printable(outcomeText(outcome))}\n`);
      return outcome;
    }),
  );
  const heard = outcomes.filter(({ told }) => told.ok && told.value.kept).map(({ node }) => node.fingerprint);
  const noted = await updateLedger(context, (now) => withHeard(now, all, heard));
  return noted.ok ? conclude(context, all, outcomes) : noted;
}

interface Outcome {
  readonly node: KnownNode;
  readonly told: Result<RevokeAnswer, AppError>;
  /** What it has not heard of, now or before. */
  readonly lacks: readonly Entry[];
}

function outcomeText({ node, told, lacks }: Outcome): string {
  if (!told.ok) {
    const error = saidOf(node.label, told.error);
    const why = error.code === "unreachable" ? error.message : inOneLine(error);
    return `${lacks.length === 0 ? "was told before; now" : "NOT told:"} ${why}`;
  }
  const { added, ended, kept } = told.value;
  if (!kept) return "told, but only until it is installed: it runs the live system";
  if (ended > 0) return `told; ${ended} open ${ended === 1 ? "connection" : "connections"} ended`;
  return added === 0 ? "knew it already" : "told";
}

function conclude(context: Context, all: readonly Entry[], outcomes: readonly Outcome[]): Result<number, AppError> {
  if (context.output !== "text") {
    printValue(context, {
      revoked: all.map(({ name, serial }) => ({ name, serial })),
      nodes: outcomes.map(({ node, told, lacks }) => ({
        node: node.label,
        heard: lacks.length === 0,
        ...(told.ok ? { answer: told.value } : { error: told.error.message }),
      })),
    });
  } else if (outcomes.length === 0) context.io.out("no node is known here; each hears of it when it is enrolled\n");
  const open = outcomes.filter(({ lacks }) => lacks.length > 0);
  if (open.length === 0) return ok(exitStatus.done);
  const isAway = open.every(({ told }) => !told.ok && told.error.code === "unreachable");
  const whose = whoseText(open.flatMap(({ lacks }) => lacks));
  const code = context.io.signal.aborted ? "interrupted" : isAway ? "unreachable" : "not-all";
  return fail(code, `${whose} may still get into ${labelsOf(open)}`, {
    hint: `cctl pki revoke tells them again, as does your next command to each; ${forgetHint(open)}`,
  });
}

/** After a claim, whatever the store has noted: a node that was re-keyed has its fingerprint, and maybe a new database. */
export async function tellClaimed(context: Context, node: PinnedNode): Promise<void> {
  const ledger = await readLedger(context.store);
  if (ledger.ok && revokedIn(ledger.value).length === 0) return;
  const reset = await updateLedger(context, (now) => withoutHeard(now, node.fingerprint));
  const told = reset.ok ? await catchingUp(context, node, reach(node.address))("") : reset;
  if (told.ok) return;
  context.io.err(`cctl: warning: it has not heard what is revoked: ${printable(inOneLine(told.error))}\n`);
}
