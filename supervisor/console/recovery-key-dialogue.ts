/** Asks for the recovery key of an encrypted node. */
import { formatError } from "../../lib/core/app-error.ts";
import { type Result, err } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { parseRecoveryKey } from "../../luks/system/recovery-key.ts";
import { type Dialogue, type DialogueInput, type Lines, prompt, runNested, send } from "./dialogue.ts";

/** A key is 64 letters that may have to be fetched, copied to paper or read out over the phone. */
export const RECOVERY_KEY_TIMEOUT_MS = 10 * 60_000;

/** Reads a well-formed recovery key without echo. `secretLines` are shown above every prompt, and cleared after it. */
export function* promptForHiddenKey(message: Lines, secretLines?: Lines): Dialogue<never, Secret> {
  for (let problem = message; ;) {
    const input = yield* prompt({
      lines: [...(secretLines ?? []), ...problem, "recovery key (input is hidden; q to go back):"],
      isHidden: true,
      timeoutMs: RECOVERY_KEY_TIMEOUT_MS,
      ...(secretLines && { showsSecret: true }),
    });
    const key = parseTypedRecoveryKey(input);
    if (key.ok) return key.value;
    problem = key.error;
  }
}

/** Parses a typed recovery key. The error is the lines to show, which never quote the input. */
function parseTypedRecoveryKey(input: DialogueInput): Result<Secret, readonly string[]> {
  if (input.kind === "junk") return err(["the input is too long or contains control characters"]);
  const key = parseRecoveryKey(input.kind === "text" ? input.text : "");
  return key.ok ? key : err(formatError(key.error).split("\n"));
}

/** The dialogue ends without a message, because its caller continues with the action or reports the refusal. */
export function* startRecoveryKeyDialogue(): Dialogue<Secret> {
  yield* runNested(promptUntilAccepted());
  return [];
}

function* promptUntilAccepted(): Dialogue<Secret> {
  let message: Lines = ["this node is encrypted, and this action needs its recovery key"];
  for (;;) {
    const checked = yield* send(yield* promptForHiddenKey(message), "checking the recovery key");
    if (checked.ok) return [];
    message = checked.lines;
  }
}
