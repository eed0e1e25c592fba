import type { Vm } from "../../../sandbox/qemu/vm.ts";

/** What is typed before the whole question stands there is no answer to it, so a person reads first. */
export const READ_MS = 3000;

/** A person at the serial line: types a line, and waits for its answer. */
export const typist =
  ({ console: screen }: Vm, timeoutMs: number) =>
  async (typed: string, answer: RegExp): Promise<RegExpExecArray> => {
    await Bun.sleep(READ_MS);
    screen.skip();
    screen.send(`${typed}\r`);
    return screen.expect(answer, timeoutMs);
  };
