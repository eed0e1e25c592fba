/**
 * Commands that change settings shared by all controllers: the API server certificate's names, the VRRP peers and the
 * VRRP password.
 */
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

/** Normalizes an IP address or DNS name, so that different spellings compare equal. */
function normalizeEntry(entry: string): string {
  const ip = parseIp(entry);
  return ip === undefined ? entry.toLowerCase() : `${ip.family} ${ip.value}`;
}

const containsEntry = (list: readonly string[], entry: string): boolean =>
  list.map(normalizeEntry).includes(normalizeEntry(entry));

function parseListChange({ repeated }: Arguments): Result<ListChange, AppError> {
  const [add, remove] = [repeated?.get("add") ?? [], repeated?.get("remove") ?? []];
  if (add.length + remove.length === 0) return fail("usage", "say what changes: --add, --remove, or both");
  const both = add.find((entry) => containsEntry(remove, entry));
  return both === undefined ? ok({ add, remove }) : fail("usage", `'${both}' is both added and removed`);
}

function buildListSteps(
  members: readonly ControllerMember[],
  path: Path,
  changeOf: (member: ControllerMember) => ListChange & { readonly list: readonly string[] },
): Result<readonly Turn[], AppError> {
  const steps: Turn[] = [];
  for (const member of members) {
    const { list, add, remove } = changeOf(member);
    const next = list.filter((entry) => !containsEntry(remove, entry));
    for (const entry of add) if (!containsEntry(next, entry)) next.push(entry);
    const text = withField(member.text, path, next);
    if (!text.ok) return text;
    steps.push({ member, body: { document: text.value } });
  }
  return ok(steps);
}

async function changeNames(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const change = parseListChange(args);
  if (!change.ok) return change;
  const members = await openControllers(context, args.positionals);
  if (!members.ok) return members;
  const steps = buildListSteps(members.value, ["cluster", "subjectAltNames"], ({ document }) => ({
    ...change.value,
    list: document.cluster.subjectAltNames,
  }));
  return steps.ok ? takeTurns(context, args, steps.value, restartCare(members.value)) : steps;
}

async function changePeers(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const change = parseListChange(args);
  if (!change.ok) return change;
  const members = await loadVipControllers(context, args);
  return members.ok ? givePeers(context, args, members.value, change.value) : members;
}

/** Adds and removes VRRP unicast peers on all controllers. A controller is never added as its own peer. */
export async function givePeers(
  context: Context,
  args: Pick<Arguments, "flags">,
  members: readonly ControllerMember[],
  { add, remove }: ListChange,
): Promise<Result<number, AppError>> {
  const ownAddressOf = ({ unicastSourceIp }: ControllerMember): string[] => (unicastSourceIp ? [unicastSourceIp] : []);
  const activeController = members.find((member) => remove.some((entry) => containsEntry(ownAddressOf(member), entry)));
  if (activeController !== undefined) {
    return fail(
      "peer-at-work",
      `${activeController.unicastSourceIp} is ${activeController.label}, which would take the shared address`,
      {
        hint: "remove a controller's address after it has left the cluster",
      },
    );
  }
  const steps = buildListSteps(members, ["ha", "unicastPeers"], (member) => ({
    add: add.filter((entry) => !containsEntry(ownAddressOf(member), entry)),
    remove,
    list: member.document.ha.unicastPeers,
  }));
  return steps.ok ? takeTurns(context, args, steps.value, restartCare(members)) : steps;
}

async function loadVipControllers(
  context: Context,
  args: Arguments,
): Promise<Result<readonly ControllerMember[], AppError>> {
  const members = await openControllers(context, args.positionals);
  const withoutHa = members.ok ? members.value.find(({ document }) => !document.ha.enabled) : undefined;
  return withoutHa === undefined
    ? members
    : fail("no-ha", `${withoutHa.label} shares no address: its ha.enabled is off`);
}

/** Reads the new secret from the file named by `--file`. */
export async function newSecretOf(context: Context, { flags }: Arguments): Promise<Result<string, AppError>> {
  const file = flags.get("file");
  if (file === undefined) return fail("usage", "--file FILE is needed, which holds the new secret");
  const text = await readSecret(context, "new", file, "--file FILE");
  return text.ok ? ok(text.value.trim()) : text;
}

interface SecretField {
  /** The field's name in a rotation request, such as `ha.authPass`. */
  readonly field: string;
  readonly path: Path;
  readonly isInline: boolean;
}

/**
 * Builds the rollout step that rotates a secret on one node. An inline secret is replaced in the document; a secret
 * kept in a file is written by the node.
 */
export function secretTurn(member: Member, secret: string, fields: readonly SecretField[]): Result<Turn, AppError> {
  let document = member.text;
  for (const { path } of fields.filter(({ isInline }) => isInline)) {
    const text = withField(document, path, secret);
    if (!text.ok) return text;
    document = text.value;
  }
  return ok({ member, body: { document, rotate: Object.fromEntries(fields.map(({ field }) => [field, secret])) } });
}

async function changePassword(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const password = await newSecretOf(context, args);
  if (!password.ok) return password;
  const members = await loadVipControllers(context, args);
  if (!members.ok) return members;
  const steps: Turn[] = [];
  for (const member of members.value) {
    const isInline = member.document.ha.authPass !== undefined;
    const turn = secretTurn(member, password.value, [{ field: "ha.authPass", path: ["ha", "authPass"], isInline }]);
    if (!turn.ok) return turn;
    steps.push(turn.value);
  }
  const hooks = restartCare(members.value);
  const twoHoldersNote =
    "until the last has it two controllers hold the shared address; connections to it may break and be made anew";
  const notes = [...hooks.notes, ...(steps.length > 1 ? [twoHoldersNote] : [])];
  return takeTurns(context, args, steps, {
    ...hooks,
    notes,
    during: announcing<Member>(context, members.value, askToAnnounce),
  });
}
