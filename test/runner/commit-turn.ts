/** The turn of the commit that is checked out. */
import { TURNS } from "./turns.ts";

export interface Turn {
  readonly number: number;
  /** How many times all turns have been taken before. */
  readonly round?: number;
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
    return { ...turnAt(Number.parseInt(hash.slice(0, 8), 16)), reason: "by the hash, in a shallow clone" };
  const count = Number(git("rev-list", "--count", "--first-parent", "HEAD"));
  return { ...turnAt(count - 1), reason: `commit number ${count}` };
}

const turnAt = (before: number) => ({ number: (before % TURNS) + 1, round: Math.floor(before / TURNS) });

/** For a file whose cases outlast its turn: one of them, another in each round. All, where the run is no turn. */
export function shareOfRound<T>(cases: readonly T[]): readonly T[] {
  const round = process.env["CORIUM_ROUND"] ?? "";
  return round === "" ? cases : cases.filter((_, at) => at === Number(round) % cases.length);
}
