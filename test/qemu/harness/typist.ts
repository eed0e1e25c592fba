import type { Vm } from "../../../sandbox/qemu/vm.ts";

/** The pause before typing. The console discards input that arrives before the whole prompt is shown. */
export const PROMPT_READ_PAUSE_MS = 3000;

/** Returns a function that types a line on the serial console like a user, and waits for the expected output. */
export const createConsoleTypist =
  ({ console: screen }: Pick<Vm, "console">, timeoutMs: number) =>
  async (line: string, expectedOutput: RegExp): Promise<RegExpExecArray> => {
    await Bun.sleep(PROMPT_READ_PAUSE_MS);
    screen.skip();
    screen.send(`${line}\r`);
    return screen.expect(expectedOutput, timeoutMs);
  };

/** Selects the rescue entry on a machine that is about to boot from its disk, and waits for the menu. */
export async function bootRescueMenu(vm: Pick<Vm, "console">, timeoutMs: number): Promise<void> {
  const { console: screen } = vm;
  // There is no way to tell when GRUB reads input, so Escape is sent repeatedly. It does nothing inside the menu.
  const escapeTimer = setInterval(() => screen.send("\x1b"), 400);
  try {
    await screen.expect(/GNU GRUB|key is highlighted|before booting/, timeoutMs);
  } finally {
    clearInterval(escapeTimer);
  }
  // In GRUB, `v` moves down on terminals without arrow keys.
  screen.send("v");
  await createConsoleTypist(vm, timeoutMs)("", /system: [^]*type a letter, then press Enter:/);
}
