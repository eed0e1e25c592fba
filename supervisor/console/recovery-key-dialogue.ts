/** Pure state machine that asks for the recovery key before an action on an encrypted node. */
import { formatError } from "../../lib/core/app-error.ts";
import { type Result, err } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { parseRecoveryKey } from "../../luks/system/recovery-key.ts";
import { type DialogueInput, type DialogueStep, formatForTerminal, isCancelInput } from "./dialogue.ts";

type RecoveryKeyDialogueStep = DialogueStep<"typing", Secret>;

/** A key is 64 letters that may have to be fetched, copied to paper or read out over the phone. */
export const RECOVERY_KEY_TIMEOUT_MS = 10 * 60_000;

/** Returns the step that reads a recovery key without echo. The lines in `before` are shown above the prompt. */
export const promptForHiddenKey = <S>(state: S, before: readonly string[]): DialogueStep<S, never> => ({
  state,
  lines: formatForTerminal([...before, "recovery key (input is hidden; q to go back):"]),
  isHidden: true,
  timeoutMs: RECOVERY_KEY_TIMEOUT_MS,
});

/** Parses a typed recovery key. The error is the lines to show, which never quote the input. */
export function parseTypedRecoveryKey(input: DialogueInput): Result<Secret, readonly string[]> {
  if (input.kind === "junk") return err(["the input is too long or contains control characters"]);
  const key = parseRecoveryKey(input.kind === "text" ? input.text : "");
  return key.ok ? key : err(formatError(key.error).split("\n"));
}

export const startRecoveryKeyDialogue = (): RecoveryKeyDialogueStep =>
  promptForHiddenKey("typing", ["this node is encrypted, and this action needs its recovery key"]);

/** The dialogue ends without a message, because its caller continues with the action or reports the refusal. */
export function advanceRecoveryKeyDialogue(state: "typing", input: DialogueInput): RecoveryKeyDialogueStep {
  if (input.kind === "answer") return input.answer.ok ? { lines: [] } : promptForHiddenKey(state, input.answer.lines);
  if (isCancelInput(input)) return { lines: [] };
  const key = parseTypedRecoveryKey(input);
  return key.ok
    ? { state, lines: ["checking the recovery key"], request: key.value }
    : promptForHiddenKey(state, key.error);
}
