/** An operator's machine: Node 22 and the system's programs, no Bun, an empty home, and a clone of this tree as it stands. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "../../iso/build/run.ts";
import { nodeFolder } from "../runner/needs.ts";
import { root } from "../support/guides.ts";

export const NODE_22 = "Node 22 in out/node";

export interface Typed {
  readonly status: number;
  /** What the terminal showed, without its escapes and carriage returns. */
  readonly shown: string;
}

/** What is asked, and the keys that are pressed then. */
export type Answers = readonly (readonly [RegExp, string])[];

export interface Workstation {
  readonly home: string;
  /** Where `npm install -g` puts things. */
  readonly prefix: string;
  /** Makes the clone, and gives its folder. */
  readonly clone: () => string;
  /** With this machine's own home and environment, in which npm finds its registry. */
  readonly install: (line: string, folder?: string) => Promise<Typed>;
  /** In the empty home, with nothing in the environment but that, the PATH and the kind of terminal. */
  readonly type: (line: string, answers?: Answers) => Promise<Typed>;
  readonly remove: () => void;
}

export function workstation(): Workstation {
  const folder = mkdtempSync(join(tmpdir(), "corium-workstation-"));
  const [home, prefix] = [join(folder, "home"), join(folder, "npm")];
  mkdirSync(home);
  const PATH = `${prefix}/bin:${nodeFolder}:/usr/bin:/bin`;
  const inherited = Object.entries(process.env).filter(([name]) => name !== "npm_config_user_agent");
  return {
    home,
    prefix,
    clone: () => cloneInto(folder),
    install: (line, cwd = home) =>
      atTerminal(line, cwd, { ...Object.fromEntries(inherited), PATH, npm_config_prefix: prefix }),
    type: (line, answers) => atTerminal(line, home, { HOME: home, PATH, TERM: "xterm" }, answers),
    remove: () => rmSync(folder, { recursive: true, force: true }),
  };
}

/** With what is not committed yet. */
function cloneInto(folder: string): string {
  const [origin, clone] = [join(folder, "origin.git"), join(folder, "clone")];
  const git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  run([...git, "init", "--bare", origin]);
  const inTree = [...git, `--git-dir=${origin}`, `--work-tree=${root}`];
  run([...inTree, "add", "--all"], { cwd: root });
  run([...inTree, "commit", "--no-verify", "--message=as it stands"], { cwd: root });
  run([...git, "clone", origin, clone]);
  return clone;
}

async function atTerminal(
  line: string,
  cwd: string,
  env: Record<string, string | undefined>,
  answers: Answers = [],
): Promise<Typed> {
  const left = [...answers];
  const decoder = new TextDecoder();
  const closed = Promise.withResolvers<void>();
  let shown = "";
  let answeredAt = 0;
  const child = Bun.spawn(["/bin/bash", "--norc", "-c", line], {
    cwd,
    env,
    terminal: {
      cols: 200,
      data(terminal, bytes) {
        shown += decoder.decode(bytes, { stream: true });
        const [question, keys] = left[0] ?? [];
        if (keys === undefined || question?.test(Bun.stripANSI(shown.slice(answeredAt))) !== true) return;
        left.shift();
        answeredAt = shown.length;
        terminal.write(keys);
      },
      exit: () => closed.resolve(),
    },
  });
  const [status] = await Promise.all([child.exited, closed.promise]);
  child.terminal?.close();
  return { status, shown: Bun.stripANSI(shown).replaceAll("\r", "") };
}

/** What was shown, of a line that must succeed. */
export async function succeeded(typing: Promise<Typed>): Promise<string> {
  const { status, shown } = await typing;
  if (status !== 0) throw new Error(`exit status ${status}:\n${shown}`);
  return shown;
}
