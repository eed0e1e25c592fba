/** What the controllers of a cluster share beside its content: names in the certificate, VRRP peers, the VRRP password. */
import { parseIp } from "../../config/ip.ts";
import type { Path } from "../../config/path.ts";
import { withField } from "../../config/with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Arguments, FlagSpec } from "../cli/arguments.ts";
import type { CctlCommand, Context } from "../cli/context.ts";
import { readSecret } from "../client/secrets.ts";
import { announcing, askToAnnounce, type ControllerMember, openControllers, restartCare } from "./restarts.ts";
import { type Member, takeTurns, type Turn, TURN_FLAGS } from "./turns.ts";

const listFlags = (value: string): readonly FlagSpec[] => [
  { name: "add", value, help: "one more; may be repeated", isRepeatable: true },
  { name: "remove", value, help: "one less; may be repeated", isRepeatable: true },
];

export const fileFlag = (help: string): FlagSpec => ({ name: "file", short: "f", value: "FILE", help });

export const sharedCommands: readonly CctlCommand[] = [
  {
    words: ["cluster", "names"],
    operands: "ADDR…",
    summary: "change the names in the API server's certificate, on all controllers",
    flags: [...listFlags("NAME"), ...TURN_FLAGS],
    run: changeNames,
  },
  {
    words: ["cluster", "peers"],
    operands: "ADDR…",
    summary: "change the unicast peers of the shared address, on all controllers",
    flags: [...listFlags("IP"), ...TURN_FLAGS],
    run: changePeers,
  },
  {
    words: ["cluster", "password"],
    operands: "ADDR…",
    summary: "rotate the VRRP password, on all controllers",
    flags: [fileFlag("holds the new password"), ...TURN_FLAGS],
    run: changePassword,
  },
];

interface ListChange {
  readonly add: readonly string[];
  readonly remove: readonly string[];
}

/** The same for all spellings of an address or a name. */
function meaningOf(entry: string): string {
  const ip = parseIp(entry);
  return ip === undefined ? entry.toLowerCase() : `${ip.family} ${ip.value}`;
}

const has = (list: readonly string[], entry: string): boolean => list.map(meaningOf).includes(meaningOf(entry));

function listChangeOf({ repeated }: Arguments): Result<ListChange, AppError> {
  const [add, remove] = [repeated?.get("add") ?? [], repeated?.get("remove") ?? []];
  if (add.length + remove.length === 0) return fail("usage", "say what changes: --add, --remove, or both");
  const both = add.find((entry) => has(remove, entry));
  return both === undefined ? ok({ add, remove }) : fail("usage", `'${both}' is both added and removed`);
}

function listTurns(
  members: readonly ControllerMember[],
  path: Path,
  changeOf: (member: ControllerMember) => ListChange & { readonly list: readonly string[] },
): Result<readonly Turn[], AppError> {
  const turns: Turn[] = [];
  for (const member of members) {
    const { list, add, remove } = changeOf(member);
    const next = list.filter((entry) => !has(remove, entry));
    for (const entry of add) if (!has(next, entry)) next.push(entry);
    const text = withField(member.text, path, next);
    if (!text.ok) return text;
    turns.push({ member, body: { document: text.value } });
  }
  return ok(turns);
}

async function changeNames(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const change = listChangeOf(given);
  if (!change.ok) return change;
  const members = await openControllers(context, given.positionals);
  if (!members.ok) return members;
  const turns = listTurns(members.value, ["cluster", "subjectAltNames"], ({ document }) => ({
    ...change.value,
    list: document.cluster.subjectAltNames,
  }));
  return turns.ok ? takeTurns(context, given, turns.value, restartCare(members.value)) : turns;
}

async function changePeers(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const change = listChangeOf(given);
  if (!change.ok) return change;
  const members = await openSharing(context, given);
  return members.ok ? givePeers(context, given, members.value, change.value) : members;
}

/** Nobody is its own peer. */
export async function givePeers(
  context: Context,
  given: Pick<Arguments, "flags">,
  members: readonly ControllerMember[],
  { add, remove }: ListChange,
): Promise<Result<number, AppError>> {
  const ownOf = ({ unicastSourceIp }: ControllerMember): string[] => (unicastSourceIp ? [unicastSourceIp] : []);
  const atWork = members.find((member) => remove.some((entry) => has(ownOf(member), entry)));
  if (atWork !== undefined) {
    return fail("peer-at-work", `${atWork.unicastSourceIp} is ${atWork.label}, which would take the shared address`, {
      hint: "remove a controller's address after it has left the cluster",
    });
  }
  const turns = listTurns(members, ["ha", "unicastPeers"], (member) => ({
    add: add.filter((entry) => !has(ownOf(member), entry)),
    remove,
    list: member.document.ha.unicastPeers,
  }));
  return turns.ok ? takeTurns(context, given, turns.value, restartCare(members)) : turns;
}

async function openSharing(context: Context, given: Arguments): Promise<Result<readonly ControllerMember[], AppError>> {
  const members = await openControllers(context, given.positionals);
  const without = members.ok ? members.value.find(({ document }) => !document.ha.enabled) : undefined;
  return without === undefined ? members : fail("no-ha", `${without.label} shares no address: its ha.enabled is off`);
}

/** The content of `--file`. */
export async function newSecretOf(context: Context, { flags }: Arguments): Promise<Result<string, AppError>> {
  const file = flags.get("file");
  if (file === undefined) return fail("usage", "--file FILE is needed, which holds the new secret");
  const text = await readSecret(context, "new", file, "--file FILE");
  return text.ok ? ok(text.value.trim()) : text;
}

interface SecretPlace {
  /** As a rotation names it: `ha.authPass`. */
  readonly field: string;
  readonly path: Path;
  readonly isInline: boolean;
}

/** Into the document where that holds it; a file is written by the node. */
export function secretTurn(member: Member, secret: string, places: readonly SecretPlace[]): Result<Turn, AppError> {
  let document = member.text;
  for (const { path } of places.filter(({ isInline }) => isInline)) {
    const text = withField(document, path, secret);
    if (!text.ok) return text;
    document = text.value;
  }
  return ok({ member, body: { document, rotate: Object.fromEntries(places.map(({ field }) => [field, secret])) } });
}

async function changePassword(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const password = await newSecretOf(context, given);
  if (!password.ok) return password;
  const members = await openSharing(context, given);
  if (!members.ok) return members;
  const turns: Turn[] = [];
  for (const member of members.value) {
    const isInline = member.document.ha.authPass !== undefined;
    const turn = secretTurn(member, password.value, [{ field: "ha.authPass", path: ["ha", "authPass"], isInline }]);
    if (!turn.ok) return turn;
    turns.push(turn.value);
  }
  const care = restartCare(members.value);
  const split =
    "until the last has it two controllers hold the shared address; connections to it may break and be made anew";
  const notes = [...care.notes, ...(turns.length > 1 ? [split] : [])];
  return takeTurns(context, given, turns, {
    ...care,
    notes,
    during: announcing<Member>(context, members.value, askToAnnounce),
  });
}
