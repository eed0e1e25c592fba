import type { Vm } from "../../../sandbox/qemu/vm.ts";

/** The pause before typing. The console discards input that arrives before the whole prompt is shown. */
export const PROMPT_READ_PAUSE_MS = 3000;

/** Returns a function that types a line on the serial console like a user, and waits for the expected output. */
export const createConsoleTypist =
  ({ console: screen }: Vm, timeoutMs: number) =>
  async (line: string, expectedOutput: RegExp): Promise<RegExpExecArray> => {
    await Bun.sleep(PROMPT_READ_PAUSE_MS);
    screen.skip();
    screen.send(`${line}\r`);
    return screen.expect(expectedOutput, timeoutMs);
  };
