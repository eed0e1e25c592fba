/** Runs a dialogue on a terminal: displays each step, executes its request, and waits for a line of input. */
import { type Dialogue, type DialogueRequestResult, DIALOGUE_INPUT_TIMEOUT_MS, advanceDialogue } from "./dialogue.ts";
import { parseTypedLine } from "./typed-line.ts";
import { CLEAR_SCREEN_AND_SCROLLBACK, renderSerialOutput, renderFullRepaint } from "./writer.ts";

interface DialogueHandlers<R> {
  readonly perform: (request: R) => Promise<DialogueRequestResult>;
  readonly signal?: AbortSignal;
}

export interface DialogueTerminal {
  readonly isScreen: boolean;
  readonly write: (text: string) => Promise<void>;
  /** Returns the next typed line, or undefined on timeout or when the program is shutting down. */
  readonly nextLine: (timeoutMs: number) => Promise<string | undefined>;
  /** Discards lines that were typed but not yet read. */
  readonly forget: () => void;
  /** Turns the echo of typed characters on or off. Returns false if the terminal cannot be configured. */
  readonly setEcho: (isOn: boolean) => Promise<boolean>;
}

const ROWS = 23;

export async function runDialogue<R>(
  terminal: DialogueTerminal,
  dialogue: Dialogue<R>,
  { perform, signal }: DialogueHandlers<R>,
): Promise<void> {
  let current = advanceDialogue(dialogue);
  while (signal?.aborted !== true) {
    const hasFinalMessage = current.isFinal === true && current.lines.length > 0;
    // On a screen, the final message would be overwritten immediately, so the dialogue waits for Enter.
    const lines =
      hasFinalMessage && terminal.isScreen ? [...current.lines, "", "press Enter to go back"] : current.lines;
    // Echo goes off before the prompt appears, so that a secret that is pasted at once is not shown.
    const canPrompt = current.isHidden !== true || (await terminal.setEcho(false));
    if (lines.length > 0) {
      await terminal.write(terminal.isScreen ? renderFullRepaint(lines.slice(-ROWS)) : renderSerialOutput(lines));
    }
    const { isFinal, request } = current;
    if (isFinal === true) {
      terminal.forget();
      if (hasFinalMessage && terminal.isScreen) await terminal.nextLine(DIALOGUE_INPUT_TIMEOUT_MS);
      return;
    }
    if (request !== undefined) {
      current = advanceDialogue(dialogue, { kind: "answer", answer: await perform(request) });
      continue;
    }
    // Input that was typed or pasted before the prompt appeared must not count as the reply.
    terminal.forget();
    const line = canPrompt ? await terminal.nextLine(current.timeoutMs ?? DIALOGUE_INPUT_TIMEOUT_MS) : undefined;
    if (current.isHidden === true) await terminal.setEcho(true);
    if (current.showsSecret === true) await terminal.write(CLEAR_SCREEN_AND_SCROLLBACK);
    current = advanceDialogue(dialogue, line === undefined ? { kind: "timeout" } : parseTypedLine(line));
  }
}
