/**
 * Implements `cctl access ssh`. The keys are in `access.ssh` of a node's document, so changing them is an ordinary
 * apply. A revocation is also recorded, so that no later document brings the key back.
 */
import type { ApplyAnswer, ApplyBody } from "../../../api/wire.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { SSH_KEYS_FILE } from "../../../render/host-files.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import { sendRevocations } from "../../client/send-revocations.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { sendWriteWithProgress } from "../../shell/follow.ts";
import { escapeControlChars, formatAlignedTable } from "../../output/printable.ts";
import { changeNodesInTurn } from "../../engine/in-turn.ts";
import { formatLabels } from "../../engine/model.ts";
import { runPlan } from "../../engine/run-plan.ts";
import { createRun } from "../../engine/run.ts";
import { fetchRunningDocument } from "../../engine/snapshot.ts";
import { resolveTargetNodes } from "../../nodes/target-nodes.ts";
import { formatApplyPlan } from "../../output/plan.ts";
import {
  includesSshKey,
  sshKeyMatches,
  sshKeysInDocument,
  formatSshKey,
  parseSshPublicKeys,
  type SshKey,
  withSshKeysAdded,
  withSshKeysRemoved,
} from "../../../config/edit/ssh-keys.ts";
import { saveKeyEntries, sendKeyEntries } from "../revocation/record-keys.ts";
import {
  type NodeRevocations,
  buildReadmissions,
  buildRevocations,
  fetchNodeRevocations,
  findScopes,
  isRevokedOn,
} from "./revocations.ts";
import { readStdinText, readUserText } from "../../store/user-text.ts";
import {
  checkAllNodesWereReached,
  loadReachableNodes,
  startNodeQueries,
  warnAboutSkippedNodes,
} from "../../engine/load.ts";

const fileFlag: FlagSpec = {
  name: "file",
  short: "f",
  value: "FILE",
  help: "Read the public key from a .pub file (- for standard input)",
};
const dryRunFlag: FlagSpec = { name: "dry-run", help: "Show the plan without applying it" };

export const sshAccessCommands: readonly CctlCommand[] = [
  {
    words: ["access", "ssh", "add"],
    operands: "ADDR…",
    summary: "Authorize an SSH key to log in as root on these nodes",
    example: "cctl access ssh add node1 -f ~/.ssh/id_ed25519.pub",
    editsDocument: true,
    flags: [fileFlag, { name: "key", value: "LINE", help: "Use this public key line instead of a file" }, dryRunFlag],
    run: add,
  },
  {
    words: ["access", "ssh", "list"],
    operands: "[ADDR…]",
    summary: "List the authorized SSH keys on nodes (default: all)",
    example: "cctl access ssh list",
    flags: [],
    run: list,
  },
  {
    words: ["access", "ssh", "revoke"],
    operands: "[ADDR…]",
    summary: "Remove an SSH key from nodes (default: all) and end their SSH sessions",
    example: "cctl access ssh revoke -f bob.pub",
    flags: [
      { name: "key", value: "KEY", help: "Select the key by fingerprint (SHA256:…) or comment" },
      fileFlag,
      dryRunFlag,
    ],
    run: revoke,
  },
];

async function readKeysFromFlags(
  context: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<readonly SshKey[], AppError>> {
  const [file, line] = [flags.get("file"), flags.get("key")];
  if ((file === undefined) === (line === undefined))
    return fail("usage", "pass exactly one of --file FILE and --key KEY");
  if (file === undefined) return parseSshPublicKeys(line ?? "", "--key");
  const name = file === "-" ? "standard input" : file;
  const text = file === "-" ? await readStdinText(context.io) : await readUserText(context.files, file);
  return text.ok
    ? parseSshPublicKeys(text.value, name)
    : fail("ssh-key", `failed to read ${name}`, { cause: text.error });
}

async function add(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const keys = await readKeysFromFlags(context, args);
  if (!keys.ok) return keys;
  return changeKeys(context, args, {
    verb: "add",
    choose: (had, node) => keys.value.filter((key) => !includesSshKey(had, key) || isRevokedOn(node, key)),
  });
}

async function revoke(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const selector = args.flags.has("file") ? undefined : args.flags.get("key");
  const keys = selector === undefined ? await readKeysFromFlags(context, args) : ok([]);
  if (!keys.ok) return keys;
  return changeKeys(context, args, {
    verb: "revoke",
    choose: (had) =>
      had.filter((key) => (selector === undefined ? includesSshKey(keys.value, key) : sshKeyMatches(key, selector))),
  });
}

interface KeyChange {
  readonly verb: "add" | "revoke";
  /** Returns the keys to add or remove on a node that currently has the given keys. */
  readonly choose: (had: readonly SshKey[], node: NodeRevocations) => readonly SshKey[];
}

interface NodePlan extends NodeRevocations {
  readonly client: NodeClient;
  readonly had: readonly SshKey[];
  readonly keys: readonly SshKey[];
  /** Absent if the node is already in the desired state. */
  readonly apply?: { readonly body: ApplyBody; readonly etag: string; readonly plan: ApplyAnswer };
}

/** Fetches the SSH keys in a node's document. A node without a document has none. */
async function fetchKeys(client: NodeClient): Promise<Result<readonly SshKey[], AppError>> {
  const config = await client.get("/v1/config");
  if (config.ok) return ok(sshKeysInDocument(config.value.json.document));
  return config.error.code === "unconfigured" ? ok([]) : config;
}

async function planKeyChange(
  context: CctlContext,
  address: string,
  { verb, choose }: KeyChange,
): Promise<Result<NodePlan, AppError>> {
  const opened = await createNodeClient(context, address);
  if (!opened.ok) return opened;
  const client = opened.value;
  const running = await fetchRunningDocument(client);
  // A node that is not in service blocks a revocation only if it has the key.
  const isRevokeOnNewNode = !running.ok && running.error.code === "not-in-service" && verb === "revoke";
  const had = running.ok
    ? ok(sshKeysInDocument(running.value.document))
    : isRevokeOnNewNode
      ? await fetchKeys(client)
      : running;
  if (!had.ok) return had;
  const node = await fetchNodeRevocations(client);
  if (!node.ok) return node;
  const keys = choose(had.value, node.value);
  const found = { ...node.value, client, had: had.value, keys };
  if (keys.length === 0) return ok(found);
  if (!running.ok) return running;
  const missing = keys.filter((key) => !includesSshKey(had.value, key));
  const { document, etag } = running.value;
  const text = verb === "add" ? withSshKeysAdded(document, missing) : withSshKeysRemoved(document, keys);
  if (!text.ok) return text;
  const body = { document: text.value };
  const planned = await client.post("/v1/config?dryRun=true", body);
  return planned.ok ? ok({ ...found, apply: { body, etag, plan: planned.value.json } }) : planned;
}

const LOCAL_COPY_REMINDERS = {
  add: "also add the key to access.ssh in your copies of the nodes' documents, or the next apply removes it again\n",
  revoke: "the key stays revoked until you run `cctl access ssh add`, even if your files still list it\n",
};

async function changeKeys(
  context: CctlContext,
  args: ParsedArguments,
  keyChange: KeyChange,
): Promise<Result<number, AppError>> {
  const targets = await resolveTargetNodes(context, args.positionals);
  if (!targets.ok) return targets;
  const loaded = await loadReachableNodes(context, targets.value, (limited, at) =>
    planKeyChange(limited, at, keyChange),
  );
  if (!loaded.ok) return loaded;
  const { nodes, skipped } = loaded.value;
  const pending = nodes.flatMap(({ label, client, apply }) => (apply ? { label, client, ...apply } : []));
  if (keyChange.verb === "revoke" && pending.length + skipped.length === 0) {
    const details = [...new Set(nodes.flatMap(({ had }) => had.map((key) => `existing key: ${formatSshKey(key)}`)))];
    return fail("no-such-key", "none of the nodes has that SSH key; nothing was changed", { details });
  }
  const scopes = await findScopes(context, nodes, targets.value);
  if (!scopes.ok) return scopes;
  const isAdding = keyChange.verb === "add";
  const entries = isAdding ? buildReadmissions(nodes, scopes.value) : buildRevocations(context, nodes, scopes.value);
  const pins = nodes.map(({ client }) => client.pin);
  const listRows = (status: string) =>
    nodes.map(({ label, keys, apply }) => ({ node: label, status: apply ? status : "unchanged", keys }));
  const reminder = pending.length === 0 ? "" : `applied; ${LOCAL_COPY_REMINDERS[keyChange.verb]}`;
  const run = createRun(context, [], { hasOneTarget: targets.value.length === 1 });
  for (const { node } of skipped) run.changes.set(node, "", "unreachable");
  warnAboutSkippedNodes(context, skipped);
  const result = await runPlan(run, args, {
    text: nodes.map((node) => formatNodePlan(context, keyChange, node)).join(""),
    data: listRows("planned"),
    question: `Change the SSH keys on ${formatLabels(pending)}`,
    phases: [{ kind: "ssh-keys" as const, steps: [], nodes: pending, stops: [] }],
    executors: {
      async "ssh-keys"() {
        const saved = entries.length === 0 ? ok(undefined) : await saveKeyEntries(context, entries);
        if (!saved.ok) return saved;
        const changed = await changeNodesInTurn(run, pending, async ({ client, body, etag }) => {
          // A node leaves a key out of its document until it knows of the readmission.
          const known = isAdding && entries.length > 0 && (await sendRevocations(async () => ok(client), entries));
          if (known && !known.ok) return known;
          const write = () => client.post("/v1/config", body, { "If-Match": etag });
          return sendWriteWithProgress(context, client, { kind: "apply", write });
        });
        if (changed.ok) await sendKeyEntries(context, entries, pins);
        return changed;
      },
    },
    finish: async () => ok({ text: reminder, data: listRows("reconciled") }),
  });
  return result.ok ? checkAllNodesWereReached(skipped, "not changed") : result;
}

function formatNodePlan(
  { paint }: CctlContext,
  { verb }: KeyChange,
  { client: { label }, keys, apply }: NodePlan,
): string {
  if (apply === undefined)
    return `${escapeControlChars(label)} ${verb === "add" ? "already has the SSH key" : "does not have the SSH key"}\n`;
  const lines = keys.map((key) => `  ${verb === "add" ? "+" : "-"} ${escapeControlChars(formatSshKey(key))}`);
  // The key lines replace the `access` field and its file in the plan. Everything else that the apply would do stays
  // visible.
  const fields = apply.plan.fields.filter(({ path }) => !path.startsWith("access"));
  const files = apply.plan.files.filter(({ path }) => path !== SSH_KEYS_FILE);
  const warnings = apply.plan.warnings.filter(({ code }) => code !== "revoked-key");
  const [head = "", ...rest] = formatApplyPlan({ ...apply.plan, fields, files, warnings }, label, paint).split("\n");
  return [head, ...lines, ...rest].join("\n");
}

async function list(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const nodes = await resolveTargetNodes(context, args.positionals);
  if (!nodes.ok) return nodes;
  const read = async (nodeContext: CctlContext, address: string): ReturnType<typeof fetchKeys> => {
    const client = await createNodeClient(nodeContext, address);
    if (!client.ok) return client;
    const keys = await fetchKeys(client.value);
    if (!keys.ok || keys.value.length === 0) return keys;
    // Only an admin may read the revocations. Listing a key that cannot log in errs on the safe side.
    const node = await fetchNodeRevocations(client.value);
    return node.ok ? ok(keys.value.filter((key) => !isRevokedOn(node.value, key))) : keys;
  };
  const responses = await Promise.all(startNodeQueries(context, nodes.value, read));
  const all = responses.map(({ node, answer }) => ({ node, keys: answer }));
  if (context.output === "text") {
    const rows = all.flatMap(({ node: { label }, keys }) => {
      if (!keys.ok) return [[label, `unknown: ${keys.error.message}`]];
      if (keys.value.length === 0) return [[label, "none"]];
      return keys.value.map(({ fingerprint, type, comment }) => [label, fingerprint, type, comment]);
    });
    context.io.out(formatAlignedTable(["NODE", "KEY", "TYPE", "COMMENT"], rows));
  } else {
    const rows = all.map(({ node, keys }) => ({
      node: node.label,
      ...(keys.ok ? { keys: keys.value } : { error: keys.error.message }),
    }));
    printJsonOrYaml(context, rows);
  }
  const failed = all.map(({ keys }) => keys).find((keys) => !keys.ok);
  return failed ?? ok(cctlExitCodes.done);
}
