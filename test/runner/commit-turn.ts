/** The turn of the commit that is checked out. */
import { TURNS } from "./turns.ts";

export interface Turn {
  readonly number: number;
  /** For people: what chose it. */
  readonly reason: string;
}

export function turnOfCommit(repository: string): Turn {
  const git = (...args: string[]): string | undefined => {
    if (Bun.which("git") === null) return undefined;
    const ran = Bun.spawnSync(["git", ...args], { cwd: repository, stderr: "ignore" });
    return ran.success ? ran.stdout.toString().trim() : undefined;
  };
  const hash = git("rev-parse", "HEAD");
  if (hash === undefined) return { number: 1, reason: "git names no commit here" };
  // A shallow clone would count the same for every commit.
  if (git("rev-parse", "--is-shallow-repository") === "true")
    return { number: (Number.parseInt(hash.slice(0, 8), 16) % TURNS) + 1, reason: "by the hash, in a shallow clone" };
  const count = Number(git("rev-list", "--count", "--first-parent", "HEAD"));
  return { number: ((count - 1) % TURNS) + 1, reason: `commit number ${count}` };
}
