/**
 * Implements `cctl luks`, which creates a recovery key for an encrypted volume or unlocks one that stayed locked. Keys
 * are never passed in argv.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { type ChangeOutcome, changeNode, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

export const luksCommands: readonly CctlCommand[] = [
  {
    words: ["luks", "recovery"],
    operands: "ADDR NAME",
    summary: "Create a recovery key for an encrypted volume (shown once, not stored)",
    example: "cctl luks recovery node1 secrets",
    flags: [{ name: "replace", help: "Replace the existing recovery key, which then stops working" }],
    run: changeNode((client, args, context) => withoutQuestion(() => createRecoveryKey(context, client, args))),
  },
  {
    words: ["luks", "unlock"],
    operands: "ADDR NAME",
    summary: "Unlock an encrypted volume with a key from a prompt or standard input",
    example: "cctl luks unlock node1 secrets",
    flags: [],
    run: changeNode((client, args, context) => withoutQuestion(() => unlockVolume(context, client, args))),
  },
];

type Outcome = Promise<Result<ChangeOutcome, AppError>>;

const pathOf = <Verb extends string>(args: ParsedArguments, verb: Verb): `/v1/luks/${string}/${Verb}` =>
  `/v1/luks/${encodeURIComponent(args.positionals[1] ?? "")}/${verb}`;

async function createRecoveryKey(context: CctlContext, client: NodeClient, args: ParsedArguments): Outcome {
  const body = args.flags.has("replace") ? { replace: true } : {};
  const response = await client.post(pathOf(args, "recovery"), body);
  if (response.ok && context.output === "text")
    context.io.err("Store this key away from the machine: it unlocks the volume and cannot be shown again.\n");
  return describeResponse(response, ({ recoveryKey }) => formatEscapedLines([recoveryKey]));
}

async function unlockVolume(context: CctlContext, client: NodeClient, args: ParsedArguments): Outcome {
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
  return describeResponse(
    await client.post(pathOf(args, "unlock"), { key }),
    ({ boundAnew, problems }) =>
      formatEscapedLines([
        `volume ${name} is unlocked`,
        ...(boundAnew ? ["the TPM will unlock the volume again from the next boot"] : []),
        ...problems.map((text) => `warning: ${text}`),
      ]),
    ({ problems }) => problems.length > 0,
  );
}
