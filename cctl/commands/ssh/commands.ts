/** Who logs in over SSH is `access.ssh` of a node's document and nothing else, so a change of it is an apply like any other. */
import type { ApplyAnswer, ApplyBody, ConfigAnswer } from "../../../api/wire.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { SSH_KEYS_FILE } from "../../../provision/parts/host-files.ts";
import { printValue } from "../../client/answers.ts";
import type { Arguments, FlagSpec } from "../../cli/arguments.ts";
import { type Client, clientFor } from "../../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../../cli/context.ts";
import { runWrite } from "../../client/follow.ts";
import { printable, table } from "../../output/printable.ts";
import { askEach, atSomeAddress, changeEach, nodesOf, runningDocument, unlessAway } from "../../cluster/each-node.ts";
import { planText } from "../../output/plan.ts";
import { isAmong, isCalled, keysIn, keyText, parseKeys, type SshKey, withKeys, withoutKeys } from "./keys.ts";

const fileFlag: FlagSpec = { name: "file", short: "f", value: "FILE", help: "a .pub file; - is standard input" };
const dryRunFlag: FlagSpec = { name: "dry-run", help: "show the plan and stop" };

export const sshCommands: readonly CctlCommand[] = [
  {
    words: ["access", "ssh", "add"],
    operands: "ADDR…",
    summary: "let a key log in as root on these nodes",
    flags: [fileFlag, { name: "key", value: "LINE", help: "instead of a file: its line" }, dryRunFlag],
    run: add,
  },
  {
    words: ["access", "ssh", "list"],
    operands: "[ADDR…]",
    summary: "the keys that log in on these nodes, or on all known here",
    flags: [],
    run: list,
  },
  {
    words: ["access", "ssh", "revoke"],
    operands: "[ADDR…]",
    summary: "take a key from these nodes, or from all known here; their SSH sessions end",
    flags: [{ name: "key", value: "KEY", help: "its fingerprint (SHA256:…) or its comment" }, fileFlag, dryRunFlag],
    run: revoke,
  },
];

async function givenKeys(context: Context, { flags }: Arguments): Promise<Result<readonly SshKey[], AppError>> {
  const [file, line] = [flags.get("file"), flags.get("key")];
  if ((file === undefined) === (line === undefined)) return fail("usage", "give either --file FILE or --key KEY");
  if (file === undefined) return parseKeys(line ?? "", "--key");
  if (file === "-") return parseKeys(await context.io.readStdin(), "standard input");
  const text = await context.files.readText(file);
  return text.ok ? parseKeys(text.value, file) : fail("ssh-key", `${file} can't be read`, { cause: text.error });
}

async function add(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const keys = await givenKeys(context, given);
  if (!keys.ok) return keys;
  return change(context, given, {
    verb: "add",
    choose: (had) => keys.value.filter((key) => !isAmong(had, key)),
  });
}

async function revoke(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const called = given.flags.has("file") ? undefined : given.flags.get("key");
  const keys = called === undefined ? await givenKeys(context, given) : ok([]);
  if (!keys.ok) return keys;
  return change(context, given, {
    verb: "revoke",
    choose: (had) => had.filter((key) => (called === undefined ? isAmong(keys.value, key) : isCalled(key, called))),
  });
}

interface Change {
  readonly verb: "add" | "revoke";
  /** Those that come or go on a node which has these. */
  readonly choose: (had: readonly SshKey[]) => readonly SshKey[];
}

interface Planned {
  readonly client: Client;
  readonly had: readonly SshKey[];
  readonly keys: readonly SshKey[];
  /** Absent: the node is as it shall be. */
  readonly apply?: { readonly body: ApplyBody; readonly etag: string; readonly plan: ApplyAnswer };
}

/** A node without a document has none. */
async function keysOf(client: Client): Promise<Result<readonly SshKey[], AppError>> {
  const config = await client.get("/v1/config");
  if (config.ok) return ok(keysIn((config.value.json as ConfigAnswer).document));
  return config.error.code === "unconfigured" ? ok([]) : config;
}

async function plan(context: Context, address: string, { verb, choose }: Change): Promise<Result<Planned, AppError>> {
  const opened = await clientFor(context, address);
  if (!opened.ok) return opened;
  const client = opened.value;
  const own = await runningDocument(client);
  // A node that is not in service is in nobody's way unless it has the key.
  const isBeside = !own.ok && own.error.code === "not-in-service" && verb === "revoke";
  const had = own.ok ? ok(keysIn(own.value.document)) : isBeside ? await keysOf(client) : own;
  if (!had.ok) return had;
  const keys = choose(had.value);
  if (keys.length === 0) return ok({ client, had: had.value, keys });
  if (!own.ok) return own;
  const text = (verb === "add" ? withKeys : withoutKeys)(own.value.document, keys);
  if (!text.ok) return text;
  const body = { document: text.value };
  const planned = await client.post("/v1/config?dryRun=true", body);
  if (planned.ok) {
    return ok({
      client,
      had: had.value,
      keys,
      apply: { body, etag: own.value.etag, plan: planned.value.json as ApplyAnswer },
    });
  }
  const isUnknown = planned.error.details?.some((line) => /: error: access: /.test(line)) === true;
  return isUnknown
    ? fail("too-old", `the release of ${client.label} has no SSH`, { hint: "upgrade it first" })
    : planned;
}

const OWN_FILE = {
  add: "add it to access.ssh in your own copies of their documents: an apply of one without it takes it away again\n",
  revoke: "take it out of access.ssh in your own copies of their documents: an apply of one with it lets it in again\n",
};

async function change(context: Context, given: Arguments, wanted: Change): Promise<Result<number, AppError>> {
  const nodes = await nodesOf(context, given.positionals);
  if (!nodes.ok) return nodes;
  const asked = await askEach(nodes.value, (address) => plan({ ...context, output: "text" }, address, wanted));
  if (!asked.ok) return asked;
  const { there, away } = asked.value;
  const isDue = there.some(({ found }) => found.apply !== undefined);
  if (wanted.verb === "revoke" && !isDue && away.length === 0) {
    const details = [...new Set(there.flatMap(({ found }) => found.had.map((key) => `there is ${keyText(key)}`)))];
    return fail("no-such-key", "none of the nodes has that key; nothing was changed", { details });
  }
  const [isText, isDry] = [context.output === "text", given.flags.has("dry-run")];
  const show = isText ? context.io.out : context.io.ask === undefined || context.isAgreed ? undefined : context.io.err;
  for (const { found } of there) show?.(plannedText(context, wanted, found));
  if (!isDry) {
    const changes = there.map(({ node, found: { client, apply } }) => {
      if (apply === undefined) return { node };
      const write = () => client.post("/v1/config", apply.body, { "If-Match": apply.etag });
      return { node, make: () => runWrite(context, client, { kind: "apply", write }) };
    });
    const changed = await changeEach(context, { changes, away }, (labels) => `Change ${labels}`);
    if (!changed.ok) return changed;
    if (isText && isDue) context.io.out(`applied; ${OWN_FILE[wanted.verb]}`);
  }
  if (!isText) {
    const rows = there.map(({ node, found: { keys, apply } }) => ({
      node: node.label,
      status: apply === undefined ? "unchanged" : isDry ? "planned" : "reconciled",
      keys,
    }));
    printValue(context, rows);
  }
  const all = unlessAway(asked.value, "not changed");
  return all.ok ? ok(exitStatus.done) : all;
}

function plannedText({ paint }: Context, { verb }: Change, { client: { label }, keys, apply }: Planned): string {
  if (apply === undefined) return `${printable(label)} ${verb === "add" ? "has it already" : "does not have it"}\n`;
  const lines = keys.map((key) => `  ${verb === "add" ? "+" : "-"} ${printable(keyText(key))}`);
  // These lines stand for the field and its file; all else that the apply would do stays in sight.
  const fields = apply.plan.fields.filter(({ path }) => !path.startsWith("access"));
  const files = apply.plan.files.filter(({ path }) => path !== SSH_KEYS_FILE);
  const [head = "", ...rest] = planText({ ...apply.plan, fields, files }, label, paint).split("\n");
  return [head, ...lines, ...rest].join("\n");
}

async function list(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const nodes = await nodesOf(context, given.positionals);
  if (!nodes.ok) return nodes;
  const read = async (address: string): ReturnType<typeof keysOf> => {
    const client = await clientFor({ ...context, output: "text" }, address);
    return client.ok ? keysOf(client.value) : client;
  };
  const all = await Promise.all(nodes.value.map(async (node) => ({ node, keys: await atSomeAddress(node, read) })));
  if (context.output === "text") {
    const rows = all.flatMap(({ node: { label }, keys }) => {
      if (!keys.ok) return [[label, `not known: ${keys.error.message}`]];
      if (keys.value.length === 0) return [[label, "none"]];
      return keys.value.map(({ fingerprint, type, comment }) => [label, fingerprint, type, comment]);
    });
    context.io.out(table(["NODE", "KEY", "TYPE", "COMMENT"], rows));
  } else {
    const rows = all.map(({ node, keys }) => ({
      node: node.label,
      ...(keys.ok ? { keys: keys.value } : { error: keys.error.message }),
    }));
    printValue(context, rows);
  }
  const failed = all.map(({ keys }) => keys).find((keys) => !keys.ok);
  return failed ?? ok(exitStatus.done);
}
