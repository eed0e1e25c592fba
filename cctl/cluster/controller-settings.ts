/**
 * Commands that change settings shared by all controllers: the API server certificate's names, the VRRP peers and the
 * VRRP password.
 */
import { parseIp } from "../../config/values/ip.ts";
import type { DocumentFieldPath } from "../../config/path.ts";
import { withDocumentField } from "../../config/edit/with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { readSecretFileToSend } from "../actions/secrets.ts";
import type { LiveNode } from "../engine/model.ts";
import {
  createVipAnnounceHook,
  requestVipAnnouncement,
  type RolloutControllerNode,
  loadClusterControllers,
  controllerRestartHooks,
} from "./restarts.ts";
import {
  type ConfigRolloutNode,
  confirmAndRollOutToNodes,
  type ConfigRolloutStep,
  CONFIG_ROLLOUT_FLAGS,
} from "./rollout.ts";

const listFlags = (value: string): readonly FlagSpec[] => [
  { name: "add", value, help: "Add an entry to the list (repeatable)", isRepeatable: true },
  { name: "remove", value, help: "Remove an entry from the list (repeatable)", isRepeatable: true },
];

export const createFileFlagSpec = (help: string): FlagSpec => ({ name: "file", short: "f", value: "FILE", help });

export const controllerSettingCommands: readonly CctlCommand[] = [
  {
    words: ["cluster", "sans"],
    operands: "ADDR…",
    summary: "Change the names in the API server certificate on all controllers",
    example: "cctl cluster sans c1 c2 c3 --add k8s.example.net",
    editsDocument: true,
    flags: [...listFlags("NAME"), ...CONFIG_ROLLOUT_FLAGS],
    run: changeNames,
  },
  {
    words: ["cluster", "vrrp-peers"],
    operands: "ADDR…",
    summary: "Change the virtual IP's unicast peers on all controllers",
    example: "cctl cluster vrrp-peers c1 c2 c3 --add 10.0.0.14",
    editsDocument: true,
    flags: [...listFlags("IP"), ...CONFIG_ROLLOUT_FLAGS],
    run: changePeers,
  },
  {
    words: ["cluster", "vrrp-password"],
    operands: "ADDR…",
    summary: "Rotate the VRRP password on all controllers",
    example: "cctl cluster vrrp-password c1 c2 c3",
    editsDocument: true,
    flags: [createFileFlagSpec("Read the new password from this file"), ...CONFIG_ROLLOUT_FLAGS],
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
  if (add.length + remove.length === 0) return fail("usage", "nothing to change; pass --add, --remove or both");
  const both = add.find((entry) => containsEntry(remove, entry));
  return both === undefined ? ok({ add, remove }) : fail("usage", `cannot both add and remove '${both}'`);
}

function buildListSteps(
  members: readonly RolloutControllerNode[],
  path: DocumentFieldPath,
  changeOf: (member: RolloutControllerNode) => ListChange & { readonly list: readonly string[] },
): Result<readonly ConfigRolloutStep[], AppError> {
  const steps: ConfigRolloutStep[] = [];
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
  return steps.ok ? confirmAndRollOutToNodes(context, args, steps.value, controllerRestartHooks(members.value)) : steps;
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
  members: readonly RolloutControllerNode[],
  { add, remove }: ListChange,
): Promise<Result<number, AppError>> {
  const ownAddressOf = ({ unicastSourceIp }: RolloutControllerNode): string[] =>
    unicastSourceIp ? [unicastSourceIp] : [];
  const activeController = members.find((member) => remove.some((entry) => containsEntry(ownAddressOf(member), entry)));
  if (activeController !== undefined) {
    return fail(
      "peer-at-work",
      `cannot remove peer ${activeController.unicastSourceIp}: it belongs to the running controller ${activeController.label}, which would take over the virtual IP`,
      {
        hint: "remove a controller's address only after the controller has left the cluster",
      },
    );
  }
  const steps = buildListSteps(members, ["ha", "unicastPeers"], (member) => ({
    add: add.filter((entry) => !containsEntry(ownAddressOf(member), entry)),
    remove,
    list: member.document.ha.unicastPeers,
  }));
  return steps.ok ? confirmAndRollOutToNodes(context, args, steps.value, controllerRestartHooks(members)) : steps;
}

async function loadVipControllers(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<readonly RolloutControllerNode[], AppError>> {
  const members = await loadClusterControllers(context, args.positionals);
  const withoutHa = members.ok ? members.value.find(({ document }) => !document.ha.enabled) : undefined;
  return withoutHa === undefined
    ? members
    : fail("no-ha", `${withoutHa.label} has no virtual IP: ha.enabled is false in its document`);
}

/** Reads the new secret from the file named by `--file`. */
export async function readNewSecretFromFileFlag(
  context: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<string, AppError>> {
  const file = flags.get("file");
  if (file === undefined) return fail("usage", "--file FILE is required; the file must contain the new secret");
  const text = await readSecretFileToSend(context, "new", file, "--file FILE");
  return text.ok ? ok(text.value.trim()) : text;
}

interface SecretField {
  /** The field's name in a rotation request, such as `ha.authPass`. */
  readonly field: string;
  readonly path: DocumentFieldPath;
  readonly isInline: boolean;
}

/**
 * Builds the rollout step that rotates a secret on one node. An inline secret is replaced in the document; a secret
 * kept in a file is written by the node.
 */
export function buildSecretRotationStep(
  member: ConfigRolloutNode,
  secret: string,
  fields: readonly SecretField[],
): Result<ConfigRolloutStep, AppError> {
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
  const steps: ConfigRolloutStep[] = [];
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
    "until all controllers have the new password, two of them hold the virtual IP; connections to it may drop and reconnect";
  const notes = [...hooks.notes, ...(steps.length > 1 ? [twoHoldersNote] : [])];
  return confirmAndRollOutToNodes(context, args, steps, {
    ...hooks,
    notes,
    during: createVipAnnounceHook<LiveNode>(context, members.value, requestVipAnnouncement),
  });
}
