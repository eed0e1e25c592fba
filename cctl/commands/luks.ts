/**
 * Implements `cctl luks`, which creates a recovery key for an encrypted volume or unlocks one that stayed locked. Keys
 * are never passed in argv.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { retireKeysOrWarn } from "../actions/recovery-key.ts";
import { readStoredRecoveryKeys } from "../actions/stored-recovery-keys.ts";
import { formatVolumeKeyNotice } from "../actions/volume-recovery-keys.ts";
import { saveRecoveryKey } from "../store/recovery-keys.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { readStdinText } from "../store/user-text.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { type ChangeOutcome, changeNode, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

export const luksCommands: readonly CctlCommand[] = [
  {
    words: ["luks", "recovery"],
    operands: "ADDR NAME",
    summary: "Create a recovery key for an encrypted volume, and save it",
    example: "cctl luks recovery node1 secrets",
    flags: [{ name: "replace", help: "Replace the existing recovery key, which then stops working" }],
    run: changeNode((client, args, context) => withoutQuestion(() => createRecoveryKey(context, client, args))),
  },
  {
    words: ["luks", "unlock"],
    operands: "ADDR NAME",
    summary: "Unlock an encrypted volume with a saved key, or one from a prompt or standard input",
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
  if (response.ok) await saveVolumeKey(context, client, args.positionals[1] ?? "", response.value.json.recoveryKey);
  return describeResponse(response, ({ recoveryKey }) => formatEscapedLines([recoveryKey]));
}

async function saveVolumeKey(context: CctlContext, client: NodeClient, volume: string, key: string): Promise<void> {
  const owner = { ...client.pin, volume };
  const earlier = await readStoredRecoveryKeys(context, owner);
  const saved = await saveRecoveryKey(context, owner, new Secret("recovery key", key));
  if (!saved.ok)
    return context.io.err(
      "cctl: warning: failed to save the key; keep it yourself, because it cannot be shown again\n",
    );
  await retireKeysOrWarn(context, earlier);
  context.io.err(formatVolumeKeyNotice(client.name, volume, saved.value.path));
}

/** A key on standard input wins. Otherwise the saved keys come first, and then a prompt. */
async function tryKeys<T>(
  context: CctlContext,
  client: NodeClient,
  volume: string,
  attempt: (key: string) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const { io } = context;
  const piped = io.askSecret === undefined ? await readStdinText(io) : ok("");
  if (!piped.ok) return piped;
  if (piped.value.trim() !== "") return attempt(piped.value.trim());
  let refused: Result<T, AppError> | undefined;
  for (const { key } of await readStoredRecoveryKeys(context, { ...client.pin, volume })) {
    refused = await attempt(key.reveal());
    if (refused.ok || refused.error.code !== "wrong-key") return refused;
  }
  const typed =
    io.askSecret === undefined ? "" : await io.askSecret(`Passphrase or recovery key for volume ${volume}: `);
  if (typed === undefined) return fail("interrupted", "interrupted");
  if (typed.trim() !== "") return attempt(typed.trim());
  const hint = "type it at the prompt, or pass it on standard input";
  return refused ?? fail("usage", "no passphrase or recovery key was given", { hint });
}

async function unlockVolume(context: CctlContext, client: NodeClient, args: ParsedArguments): Outcome {
  const name = args.positionals[1] ?? "";
  return describeResponse(
    await tryKeys(context, client, name, (key) => client.post(pathOf(args, "unlock"), { key })),
    ({ boundAnew, problems }) =>
      formatEscapedLines([
        `volume ${name} is unlocked`,
        ...(boundAnew ? ["the TPM will unlock the volume again from the next boot"] : []),
        ...problems.map((text) => `warning: ${text}`),
      ]),
    ({ problems }) => problems.length > 0,
  );
}
