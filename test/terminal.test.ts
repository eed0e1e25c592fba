// needs: zsh, fish
/** Tests cctl on a real terminal: tab completion in the installed shells, and Ctrl-C. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testNeeding } from "./runner/needs.ts";
import { startScriptedNode } from "./support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const home = mkdtempSync(join(tmpdir(), "corium-terminal-"));
const running = { id: "op1", kind: "drain", phase: "running", steps: [], message: "evicting" };
const node = await startScriptedNode(() => ({ body: `${JSON.stringify(running)}\n` }));
afterAll(() => {
  node.close();
  rmSync(home, { recursive: true, force: true });
});

const cctl = `'${process.execPath}' '${join(import.meta.dir, "../main.ts")}' cctl`;
const env = { PATH: `${home}/bin:/usr/bin:/bin`, HOME: home, USER: "ann", TERM: "xterm", LANG: "C.UTF-8" };
Bun.spawnSync(["sh", "-c", `${cctl} pki init`], { env });
writeFileSync(
  join(home, ".corium/config.yaml"),
  `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: harbour-1\n` +
    `  10.0.0.7:7443:\n    fingerprint: SHA256:${"A".repeat(43)}\n`,
);
writeFileSync(join(home, "site.yaml"), "");
mkdirSync(join(home, "bin"));
// This wrapper passes completion requests to the real cctl, and only records any other command line.
const wrapperScript = `#!/bin/sh\ncase $1 in __complete | completion) exec ${cctl} "$@" ;; esac\necho "$*" >>typed\necho "took $#"\n`;
writeFileSync(join(home, "bin/cctl"), wrapperScript, { mode: 0o755 });

function onTerminal(argv: readonly string[]) {
  let shown = "";
  let seen = 0;
  const child = Bun.spawn([...argv], {
    cwd: home,
    env,
    terminal: { data: (_terminal, bytes) => void (shown += Buffer.from(bytes).toString()) },
  });
  return {
    type: (keys: string): void => void child.terminal?.write(keys),
    async shows(text: string): Promise<void> {
      for (let tries = 0; tries < 6_000 && !shown.includes(text, seen); tries += 1) await Bun.sleep(10);
      expect(shown.slice(seen)).toContain(text);
      seen = shown.indexOf(text, seen) + text.length;
    },
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await child.exited;
      child.terminal?.close();
    },
  };
}

const shells = [
  ["bash", ["--norc", "-i"], "source <(cctl completion bash); PS1=$(echo rea)'dy> '"],
  ["zsh", ["-f", "-i"], "autoload compinit; compinit -uD; source <(cctl completion zsh); PS1=$(echo rea)'dy> '"],
  ["fish", ["--no-config", "-i"], "cctl completion fish | source; function fish_prompt; echo (echo rea)'dy> '; end"],
] as const;

for (const [shell, flags, load] of shells) {
  testNeeding([shell], `${shell} completes commands, flags and the names of nodes`, async () => {
    writeFileSync(join(home, "typed"), "");
    await using terminal = onTerminal([shell, ...flags]);
    terminal.type(`${load}\n`);
    for (const keys of ["stat\thar\t10.0.0.7:\t--output=j\t", "disk ad\thar\t--fi\tsi\t"]) {
      await terminal.shows("ready> ");
      terminal.type(`cctl ${keys}\n`);
      await terminal.shows("took ");
    }
    expect(readFileSync(join(home, "typed"), "utf8")).toBe(
      "status harbour-1 10.0.0.7:7443 --output=json\ndisk add harbour-1 --file site.yaml\n",
    );
  });
}

describe("Ctrl-C", () => {
  test.each([
    ["at a question", "reboot harbour-1", "[y/N] ", "nothing was changed"],
    ["at a hidden question", "luks unlock harbour-1 data", "for volume data: ", "interrupted"],
    [
      "while an operation is followed",
      "operations harbour-1 op1 -f",
      "evicting",
      "operation op1 continues on the node",
    ],
  ])("%s exits with 130 and restores the terminal", async (_when, line, prompt, message) => {
    const script = `trap : INT; was=$(stty -g); ${cctl} ${line}; status=$?; [ "$was" = "$(stty -g)" ] && echo "sane $status"; read`;
    await using terminal = onTerminal(["bash", "-c", script]);
    await terminal.shows(prompt);
    terminal.type("\u0003");
    await terminal.shows(message);
    await terminal.shows("sane 130");
    expect(node.requests.filter(({ method }) => method !== "GET")).toEqual([]);
  });

  test("interrupts reading a document from standard input", async () => {
    const child = Bun.spawn(["sh", "-c", `exec ${cctl} validate -`], { env, stdin: "pipe" });
    // Write more than a pipe holds, so that cctl must be reading once the write completes.
    await child.stdin.write("#".repeat(1024 * 1024));
    await child.stdin.flush();
    child.kill("SIGINT");
    await child.exited;
    expect(child.exitCode).toBe(130);
  });
});
