/**
 * Implements `cctl luks`, which creates a recovery key for an encrypted volume or unlocks one that stayed locked. Keys
 * are never passed in argv.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

export const luksCommands: readonly CctlCommand[] = [
  {
    words: ["luks", "recovery"],
    operands: "ADDR NAME",
    summary: "Create a recovery key for an encrypted volume (shown once, not stored)",
    example: "cctl luks recovery node1 secrets",
    flags: [{ name: "replace", help: "Replace the existing recovery key, which then stops working" }],
    run: createRecoveryKey,
  },
  {
    words: ["luks", "unlock"],
    operands: "ADDR NAME",
    summary: "Unlock an encrypted volume with a key from a prompt or standard input",
    example: "cctl luks unlock node1 secrets",
    flags: [],
    run: unlockVolume,
  },
];

const pathOf = <Verb extends string>(args: ParsedArguments, verb: Verb): `/v1/luks/${string}/${Verb}` =>
  `/v1/luks/${encodeURIComponent(args.positionals[1] ?? "")}/${verb}`;

async function createRecoveryKey(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const body = args.flags.has("replace") ? { replace: true } : {};
  const response = await client.value.post(pathOf(args, "recovery"), body);
  if (!response.ok) return response;
  printResponse(context, response.value, ({ recoveryKey }) => `${escapeControlChars(recoveryKey)}\n`);
  if (context.output === "text")
    context.io.err("Store this key away from the machine: it unlocks the volume and cannot be shown again.\n");
  return ok(cctlExitCodes.done);
}

async function unlockVolume(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const name = args.positionals[1] ?? "";
  const { io } = context;
  const typed =
    io.askSecret === undefined
      ? await io.readStdin()
      : await io.askSecret(`Passphrase or recovery key for volume ${name}: `);
  if (typed === undefined) return fail("interrupted", "interrupted");
  const key = typed.trim();
  if (key === "")
    return fail("usage", "no passphrase or recovery key was given", {
      hint: "type it at the prompt, or pass it on standard input",
    });
  const response = await client.value.post(pathOf(args, "unlock"), { key });
  if (!response.ok) return response;
  printResponse(context, response.value, ({ boundAnew, problems }) =>
    [
      `volume ${name} is unlocked`,
      ...(boundAnew ? ["the TPM will unlock the volume again from the next boot"] : []),
      ...problems.map((text) => `warning: ${escapeControlChars(text)}`),
    ]
      .map((line) => `${line}\n`)
      .join(""),
  );
  const { problems } = response.value.json;
  return ok(problems.length === 0 ? cctlExitCodes.done : cctlExitCodes.failed);
}
