/**
 * Commands that change settings shared by all controllers: the API server certificate's names, the VRRP peers and the
 * VRRP password.
 */
import { parseIp } from "../../config/ip.ts";
import type { DocumentPath } from "../../config/path.ts";
import { withDocumentField } from "../../config/with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ParsedArguments, FlagSpec } from "../cli/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { readSecretFileToSend } from "../client/secrets.ts";
import {
  createVipAnnounceHook,
  requestVipAnnouncement,
  type RolloutController,
  loadClusterControllers,
  controllerRestartHooks,
} from "./restarts.ts";
import { type RolloutNode, runRollout, type RolloutStep, ROLLOUT_FLAGS } from "./rollout.ts";

const listFlags = (value: string): readonly FlagSpec[] => [
  { name: "add", value, help: "one more; may be repeated", isRepeatable: true },
  { name: "remove", value, help: "one less; may be repeated", isRepeatable: true },
];

export const createFileFlag = (help: string): FlagSpec => ({ name: "file", short: "f", value: "FILE", help });

export const controllerSettingCommands: readonly CctlCommand[] = [
  {
    words: ["cluster", "names"],
    operands: "ADDR…",
    summary: "change the names in the API server's certificate, on all controllers",
    flags: [...listFlags("NAME"), ...ROLLOUT_FLAGS],
    run: changeNames,
  },
  {
    words: ["cluster", "peers"],
    operands: "ADDR…",
    summary: "change the unicast peers of the shared address, on all controllers",
    flags: [...listFlags("IP"), ...ROLLOUT_FLAGS],
    run: changePeers,
  },
  {
    words: ["cluster", "password"],
    operands: "ADDR…",
    summary: "rotate the VRRP password, on all controllers",
    flags: [createFileFlag("holds the new password"), ...ROLLOUT_FLAGS],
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

function parseListChange({ repeated }: ParsedArguments): Result<ListChange, AppError> {
  const [add, remove] = [repeated?.get("add") ?? [], repeated?.get("remove") ?? []];
  if (add.length + remove.length === 0) return fail("usage", "say what changes: --add, --remove, or both");
  const both = add.find((entry) => containsEntry(remove, entry));
  return both === undefined ? ok({ add, remove }) : fail("usage", `'${both}' is both added and removed`);
}

function buildListSteps(
  members: readonly RolloutController[],
  path: DocumentPath,
  changeOf: (member: RolloutController) => ListChange & { readonly list: readonly string[] },
): Result<readonly RolloutStep[], AppError> {
  const steps: RolloutStep[] = [];
  for (const member of members) {
    const { list, add, remove } = changeOf(member);
    const next = list.filter((entry) => !containsEntry(remove, entry));
    for (const entry of add) if (!containsEntry(next, entry)) next.push(entry);
    const text = withDocumentField(member.text, path, next);
    if (!text.ok) return text;
    steps.push({ member, body: { document: text.value } });
  }
  return ok(steps);
}

async function changeNames(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const change = parseListChange(args);
  if (!change.ok) return change;
  const members = await loadClusterControllers(context, args.positionals);
  if (!members.ok) return members;
  const steps = buildListSteps(members.value, ["cluster", "subjectAltNames"], ({ document }) => ({
    ...change.value,
    list: document.cluster.subjectAltNames,
  }));
  return steps.ok ? runRollout(context, args, steps.value, controllerRestartHooks(members.value)) : steps;
}

async function changePeers(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const change = parseListChange(args);
  if (!change.ok) return change;
  const members = await loadVipControllers(context, args);
  return members.ok ? rollOutUnicastPeers(context, args, members.value, change.value) : members;
}

/** Adds and removes VRRP unicast peers on all controllers. A controller is never added as its own peer. */
export async function rollOutUnicastPeers(
  context: CctlContext,
  args: Pick<ParsedArguments, "flags">,
  members: readonly RolloutController[],
  { add, remove }: ListChange,
): Promise<Result<number, AppError>> {
  const ownAddressOf = ({ unicastSourceIp }: RolloutController): string[] => (unicastSourceIp ? [unicastSourceIp] : []);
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
  return steps.ok ? runRollout(context, args, steps.value, controllerRestartHooks(members)) : steps;
}

async function loadVipControllers(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<readonly RolloutController[], AppError>> {
  const members = await loadClusterControllers(context, args.positionals);
  const withoutHa = members.ok ? members.value.find(({ document }) => !document.ha.enabled) : undefined;
  return withoutHa === undefined
    ? members
    : fail("no-ha", `${withoutHa.label} shares no address: its ha.enabled is off`);
}

/** Reads the new secret from the file named by `--file`. */
export async function readNewSecretFromFileFlag(
  context: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<string, AppError>> {
  const file = flags.get("file");
  if (file === undefined) return fail("usage", "--file FILE is needed, which holds the new secret");
  const text = await readSecretFileToSend(context, "new", file, "--file FILE");
  return text.ok ? ok(text.value.trim()) : text;
}

interface SecretField {
  /** The field's name in a rotation request, such as `ha.authPass`. */
  readonly field: string;
  readonly path: DocumentPath;
  readonly isInline: boolean;
}

/**
 * Builds the rollout step that rotates a secret on one node. An inline secret is replaced in the document; a secret
 * kept in a file is written by the node.
 */
export function buildSecretRotationStep(
  member: RolloutNode,
  secret: string,
  fields: readonly SecretField[],
): Result<RolloutStep, AppError> {
  let document = member.text;
  for (const { path } of fields.filter(({ isInline }) => isInline)) {
    const text = withDocumentField(document, path, secret);
    if (!text.ok) return text;
    document = text.value;
  }
  return ok({ member, body: { document, rotate: Object.fromEntries(fields.map(({ field }) => [field, secret])) } });
}

async function changePassword(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const password = await readNewSecretFromFileFlag(context, args);
  if (!password.ok) return password;
  const members = await loadVipControllers(context, args);
  if (!members.ok) return members;
  const steps: RolloutStep[] = [];
  for (const member of members.value) {
    const isInline = member.document.ha.authPass !== undefined;
    const turn = buildSecretRotationStep(member, password.value, [
      { field: "ha.authPass", path: ["ha", "authPass"], isInline },
    ]);
    if (!turn.ok) return turn;
    steps.push(turn.value);
  }
  const hooks = controllerRestartHooks(members.value);
  const twoHoldersNote =
    "until the last has it two controllers hold the shared address; connections to it may break and be made anew";
  const notes = [...hooks.notes, ...(steps.length > 1 ? [twoHoldersNote] : [])];
  return runRollout(context, args, steps, {
    ...hooks,
    notes,
    during: createVipAnnounceHook<RolloutNode>(context, members.value, requestVipAnnouncement),
  });
}
