/** A console on a pseudo-terminal that is its controlling one, as systemd gives it. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { until } from "../../sandbox/until.ts";

const ECHO = `
import { onTty } from ${JSON.stringify(join(import.meta.dir, "tty.ts"))};
import { readTyped } from ${JSON.stringify(join(import.meta.dir, "typed.ts"))};
process.exit(await onTty(process.env.PORT, { env: {}, err: console.error }, async (tty) => {
  tty.onLine((line) => tty.write(JSON.stringify(readTyped(line))));
  await tty.write("ready");
  await Bun.sleep(600_000);
}));`;

test.each([
  ["Ctrl+C", "\u0003", "cancel"],
  ["Ctrl+\\", "\u001c", "junk"],
  ["Ctrl+Z", "\u001a", "junk"],
  ["Ctrl+D", "\u0004", "junk"],
  ["Ctrl+S", "\u0013", "empty"],
])(
  "a console on which %s was held never answered again",
  async (_name, key, kind) => {
    let shown = "";
    const child = Bun.spawn([process.execPath, "-e", ECHO], {
      env: { ...process.env, PORT: "/dev/tty" },
      terminal: { data: (_terminal, bytes) => void (shown += Buffer.from(bytes).toString()) },
    });
    const sees = (text: string) => until(text, async () => shown.includes(text), { limitMs: 50_000, everyMs: 20 });
    try {
      await sees("ready");
      child.terminal?.write(`${key.repeat(200)}\rwrong\u0003d\r`);
      await sees('{"kind":"text","text":"d"}');
      await sees(`{"kind":"${kind}"}`);
      expect(child.exitCode).toBeNull();
    } finally {
      child.kill("SIGKILL");
      child.terminal?.close();
    }
  },
  60_000,
);

test("a console whose input had ended stayed, deaf, instead of ending to be started again", async () => {
  const child = Bun.spawn([process.execPath, "-e", ECHO], { env: { ...process.env, PORT: "/dev/null" } });
  expect(await child.exited).toBe(0);
}, 60_000);
