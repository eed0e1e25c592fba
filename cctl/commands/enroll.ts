/**
 * Claiming a node: its fingerprint is compared before the code, the CA or the document is sent, and they then go
 * over the very connection whose certificate was compared.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { EnrollAnswer, EnrollBody } from "../../api/wire.ts";
import { type NodeAddress, formatAddress, isFingerprint } from "../../lib/core/node-address.ts";
import type { Arguments } from "../cli/arguments.ts";
import { type ApiAnswer, answerTimeoutMs, connectTimeoutMs, refusal } from "../client/client.ts";
import { type HttpAnswer, openConnection } from "../../lib/client/connection.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { readDocument } from "../cli/document-file.ts";
import { printAnswer } from "../client/answers.ts";
import { isYes, learnFingerprint } from "../client/fingerprint.ts";
import { pinWithName } from "../client/naming.ts";
import { typedAs } from "../store/pins.ts";
import { jsonPrintable, printable } from "../output/printable.ts";
import { tellClaimed } from "./revocation/revoke.ts";
import { newNodeSecrets, secretFlag, takesNoSecrets, tooOldForSecrets } from "../client/secrets.ts";
import { parseJson } from "../../lib/core/json.ts";

export const enrollCommand: CctlCommand = {
  words: ["enroll"],
  operands: "ADDR",
  summary: "claim a node that waits for it, optionally with its document",
  flags: [
    { name: "code", value: "XXXX-XXXX", help: "from the node's console" },
    { name: "fingerprint", value: "SHA256:…", help: "from the node's console; without it you are asked to compare" },
    { name: "config", value: "FILE", help: "the document it shall become; - is standard input" },
    { name: "file", short: "f", value: "FILE", help: "the same, as apply calls it" },
    secretFlag,
    {
      name: "name",
      value: "NAME",
      help: "what you call it here; default the name in the document, else the one it had",
    },
    { name: "own-patch", help: "a k0s patch that overrides what Corium models is meant" },
    { name: "wipe-own", help: "what this node itself made may be lost, once, where its document says wipe" },
  ],
  run: enroll,
};

async function enroll(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const [typed = ""] = given.positionals;
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const { address } = target.value;
  const authority = await context.store.readText("ca");
  if (!authority.ok) return authority;
  if (authority.value === undefined) {
    return fail("no-ca", `there is no operator CA in ${context.store.dir}`, { hint: "cctl pki init makes one" });
  }
  if (given.flags.has("config") && given.flags.has("file")) return fail("usage", "--file and --config are one flag");
  const file = given.flags.get("file") ?? given.flags.get("config");
  const document = file === undefined ? undefined : await readDocument(context, file, "new node");
  if (document !== undefined && !document.ok) return document;
  const secrets = await newNodeSecrets(context, given, document?.value);
  if (!secrets.ok) return secrets;
  const wanted = given.flags.get("fingerprint");
  if (wanted !== undefined && !isFingerprint(wanted)) {
    return fail("usage", `'${wanted}' is no fingerprint: wanted SHA256: and 43 characters`);
  }

  const agreed = await confirmOwnLoss(context, given);
  if (!agreed.ok) return agreed;
  const fingerprint = await learnFingerprint(context, target.value, wanted);
  if (!fingerprint.ok) return fingerprint;
  const code = await learnCode(context, given);
  if (!code.ok) return code;

  const names = Object.keys(secrets.value.all);
  let body: EnrollBody = {
    ...(code.value === undefined ? {} : { code: code.value }),
    operatorCA: authority.value,
    ...(document === undefined ? {} : { document: document.value.text }),
    ...(given.flags.has("wipe-own") ? { wipeOwn: true } : {}),
    ...(names.length === 0 ? {} : { secrets: secrets.value.all }),
  };
  const isOwned = given.flags.has("own-patch");
  let answer = await send(context, address, fingerprint.value, isOwned ? { ...body, acknowledge: true } : body);
  if (!answer.ok) return answer;
  const where = formatAddress(address);
  if (answer.value.status === 400 && takesNoSecrets(parseJson(answer.value.body) ?? {})) {
    const old = tooOldForSecrets(where);
    if (secrets.value.isAskedFor) return { ok: false, error: old };
    context.io.err(`cctl: warning: ${old.message}; it is claimed without ${names.join(", ")}\n`);
    const { secrets: _, ...without } = body;
    body = without;
    answer = await send(context, address, fingerprint.value, isOwned ? { ...body, acknowledge: true } : body);
    if (!answer.ok) return answer;
  }
  if (answer.value.status === 409 && reasonOf(answer.value) === "would-bootstrap" && !isOwned) {
    const isMeant = await confirmBootstrap(context, answer.value);
    if (!isMeant.ok) return isMeant;
    answer = await send(context, address, fingerprint.value, { ...body, acknowledge: true });
    if (!answer.ok) return answer;
  }
  if (answer.value.status !== 200) {
    if (context.output === "json") context.io.out(`${jsonPrintable(answer.value.body.trimEnd())}\n`);
    return { ok: false, error: refusal(where, answer.value.status, parseJson(answer.value.body)) };
  }
  const pin = { address: where, fingerprint: fingerprint.value };
  const called = { chosen: given.flags.get("name"), suggested: document?.value.name };
  const pinned = await pinWithName(context, { typed, target: target.value, fingerprint: pin.fingerprint, ...called });
  if (!pinned.ok) return pinned;
  const claimed = { ...pin, ...(pinned.value !== undefined && { name: pinned.value }) };
  await tellClaimed(context, claimed);
  const result: ApiAnswer = { ...answer.value, json: parseJson(answer.value.body) };
  printAnswer<EnrollAnswer>(context, result, ({ operation }) => {
    const node = typedAs(claimed);
    const next =
      operation === undefined ? `cctl status ${node}` : `cctl operations ${node} ${printable(operation)} --follow`;
    const sent =
      file === undefined ? "" : `it has taken the document of ${file === "-" ? "standard input" : printable(file)}\n`;
    return `${where} is yours; it is known by ${fingerprint.value}\n${sent}Next: ${next}\n`;
  });
  return ok(exitStatus.done);
}

/** Absent when the node's document has `api.insecure`; the node says so when it wants one. */
async function learnCode(context: Context, given: Arguments): Promise<Result<string | undefined, AppError>> {
  const code = given.flags.get("code");
  if (code !== undefined) return ok(code);
  if (context.io.ask === undefined) return ok(undefined);
  const answer = await context.io.ask("The code on its console: ");
  if (answer === undefined) return fail("interrupted", "interrupted");
  return ok(answer.trim() === "" ? undefined : answer.trim());
}

/** Every call is a connection of its own, pinned to what was compared. */
async function send(
  context: Context,
  address: NodeAddress,
  fingerprint: string,
  body: EnrollBody,
): Promise<Result<HttpAnswer, AppError>> {
  const options = { address, fingerprint, timeoutMs: connectTimeoutMs, signal: context.io.signal };
  const opened = await openConnection(options);
  if (!opened.ok) return opened;
  return opened.value.call({
    method: "POST",
    path: "/v1/enroll",
    // A machine without a battery knows no time of its own.
    headers: { "Corium-Time": new Date(context.clock.nowMs()).toISOString() },
    body: JSON.stringify(body),
    idleTimeoutMs: answerTimeoutMs,
  });
}

async function confirmBootstrap(context: Context, answer: HttpAnswer): Promise<Result<void, AppError>> {
  const { message } = refusal("the node", answer.status, parseJson(answer.body));
  if (context.isAgreed) return ok(undefined);
  if (context.io.ask === undefined) {
    return fail("would-bootstrap", printable(message), { hint: "--yes claims it all the same" });
  }
  context.io.err(`${printable(message)}\n`);
  const isMeant = isYes(await context.io.ask("Claim it, and let it become that? [y/N] "));
  return isMeant ? ok(undefined) : fail("declined", "not claimed");
}

/** Not undone by anything, so that a word is typed rather than a key pressed. */
async function confirmOwnLoss(context: Context, given: Arguments): Promise<Result<void, AppError>> {
  if (!given.flags.has("wipe-own") || context.isAgreed) return ok(undefined);
  if (context.io.ask === undefined) {
    return fail("declined", "nobody is here to agree to --wipe-own, so nothing was sent", { hint: "--yes agrees" });
  }
  const answer = await context.io.ask(
    "Arrays, filesystems and systems that this node made will be lost. Type wipe-own: ",
  );
  return answer?.trim() === "wipe-own" ? ok(undefined) : fail("declined", "nothing was sent");
}

function reasonOf(answer: HttpAnswer): unknown {
  const body = parseJson(answer.body);
  return typeof body === "object" && body !== null && "reason" in body ? body.reason : undefined;
}
