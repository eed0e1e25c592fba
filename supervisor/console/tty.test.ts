/** A script that runs a console on its controlling pseudo-terminal, the way systemd starts it. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { until } from "../../sandbox/until.ts";

const ECHO_SCRIPT = `
import { runWithTty } from ${JSON.stringify(join(import.meta.dir, "tty.ts"))};
import { parseTypedLine } from ${JSON.stringify(join(import.meta.dir, "typed-line.ts"))};
process.exit(await runWithTty(process.env.PORT, { env: {}, err: console.error }, async (tty) => {
  tty.onLine((line) => tty.write(JSON.stringify(parseTypedLine(line))));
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
  "keeps responding after %s is held down",
  async (_name, key, kind) => {
    let output = "";
    const child = Bun.spawn([process.execPath, "-e", ECHO_SCRIPT], {
      env: { ...process.env, PORT: "/dev/tty" },
      terminal: { data: (_terminal, bytes) => void (output += Buffer.from(bytes).toString()) },
    });
    const waitForOutput = (text: string) =>
      until(text, async () => output.includes(text), { limitMs: 50_000, everyMs: 20 });
    try {
      await waitForOutput("ready");
      child.terminal?.write(`${key.repeat(200)}\rwrong\u0003d\r`);
      await waitForOutput('{"kind":"text","text":"d"}');
      await waitForOutput(`{"kind":"${kind}"}`);
      expect(child.exitCode).toBeNull();
    } finally {
      child.kill("SIGKILL");
      child.terminal?.close();
    }
  },
  60_000,
);

test("exits when its input ends, so that systemd can restart it", async () => {
  const child = Bun.spawn([process.execPath, "-e", ECHO_SCRIPT], { env: { ...process.env, PORT: "/dev/null" } });
  expect(await child.exited).toBe(0);
}, 60_000);
