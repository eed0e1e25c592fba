import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { realClock } from "../../lib/host/clock.ts";
import { pollUntil } from "../../lib/wait/poll.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

/** `script` gives the command a real terminal, which the command sees as `/dev/tty`. */
test("shows the node on a real terminal, responds to keys, and exits when killed", async () => {
  const main = join(import.meta.dir, "../..", "main.ts");
  const child = Bun.spawn(["script", "-qefc", `exec '${process.execPath}' '${main}' console /dev/tty`, "/dev/null"], {
    stdin: "pipe",
    stdout: "pipe",
    env: { ...process.env, TERM: "dumb" },
  });
  let text = "";
  let isOver = false;
  const reading = (async () => {
    const decoder = new TextDecoder();
    for await (const chunk of child.stdout) text += decoder.decode(chunk).replaceAll("\r", "");
    isOver = true;
  })();
  const waitForOutput = async (pattern: RegExp): Promise<void> => {
    await pollUntil(realClock, { intervalMs: 50, timeoutMs: 60_000 }, async () => pattern.test(text) || isOver);
    expect(text).toMatch(pattern);
  };
  try {
    await waitForOutput(/phase: /);
    expect(text).not.toContain("\x1b");
    await waitForOutput(/keys: l log/);
    void child.stdin.write("c\n");
    await waitForOutput(/configuration: |api: .*\n[^]*api: /);
    void child.stdin.write("p\n");
    await waitForOutput(/power:\n[^]*q to go back:/);
    void child.stdin.write("\x1b[A\n");
    await waitForOutput(/power:\n[^]*power:\n/);
    void child.stdin.write("r\n");
    await waitForOutput(/type: \S/);
    void child.stdin.write("no name of this machine\n");
    await waitForOutput(/the input does not match "\S+"\nnothing was changed/);
    expect(isOver).toBe(false);
  } finally {
    child.kill();
    await child.exited;
    await reading;
  }
});
