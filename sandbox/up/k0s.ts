/** Which k0s the machine of `./dev up` runs: the real one where it can be had, else the tests' stand-in. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { getK0s } from "../../iso/build/k0s.ts";
import { BuildError } from "../../iso/build/run.ts";
import { parseVersion } from "../../k0s/parse.ts";

export interface ChosenK0s {
  /** Arguments of iso/build.ts. */
  readonly argv: readonly string[];
  /** Where the real one is on this host: it brings kubectl along. Of the stand-in: nothing. */
  readonly program?: string;
  /** For people. */
  readonly name: string;
}

export interface Choosing {
  /** The value of `--k0s`: `sim`, or a file. Without it the release is tried. */
  readonly given: string | undefined;
  /** Free on this host. */
  readonly memoryMiB: number;
  readonly limitSeconds?: number;
  /** Instead of the project's own. */
  readonly releases?: string;
  readonly cache?: string;
}

const repository = join(import.meta.dir, "../..");
const LIMIT_SECONDS = 60;
const VERSION_MS = 20_000;
/** The memory of a machine with all of Kubernetes. */
export const REAL_MEMORY_MIB = 6144;

const STAND_IN: ChosenK0s = {
  argv: ["--k0s", "sim"],
  name: "a STAND-IN for k0s, made for tests: it is not Kubernetes and runs nothing",
};

/** `say` is told why it is not the real one, when nobody asked for the stand-in. */
export function chooseK0s(choosing: Choosing, say: (text: string) => void): ChosenK0s {
  const { given, memoryMiB, limitSeconds = LIMIT_SECONDS } = choosing;
  if (given === "sim") return STAND_IN;
  const isSmall = memoryMiB < REAL_MEMORY_MIB;
  const memory = `k0s wants ${REAL_MEMORY_MIB} MiB of memory for its machine, and ${memoryMiB} are free here`;
  if (given !== undefined) {
    if (isSmall) throw new Error(`${memory}; --k0s sim takes a stand-in that does with less`);
    return fromFile(resolve(given));
  }
  if (isSmall) {
    say(memory);
    return STAND_IN;
  }
  try {
    const { tree } = getK0s({
      source: "download",
      repository,
      cache: choosing.cache ?? join(repository, "out/cache"),
      work: join(repository, "out/work", String(process.pid)),
      limitSeconds,
      ...(choosing.releases === undefined ? {} : { releases: choosing.releases }),
    });
    return { argv: ["--k0s", "download"], program: join(tree, "usr/bin/k0s"), name: "k0s as it was released" };
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    const [why] = error.message.split("\n");
    say(`k0s can't be downloaded here (${why}); --k0s PATH takes it from a file`);
    return STAND_IN;
  }
}

function fromFile(path: string): ChosenK0s {
  if (!existsSync(path)) throw new Error(`--k0s ${path}: no such file`);
  let printed = "";
  try {
    printed = Bun.spawnSync([path, "version"], { stdin: "ignore", timeout: VERSION_MS }).stdout.toString();
  } catch {
    // Not a program of this machine.
  }
  const version = parseVersion(printed);
  if (!version.ok) throw new Error(`--k0s ${path} is no k0s for this machine: \`${path} version\` names no version`);
  if (version.value.endsWith("-sim")) throw new Error(`--k0s ${path} is the stand-in of the tests: --k0s sim takes it`);
  return { argv: ["--k0s", path, "--unlocked-k0s"], program: path, name: `k0s ${version.value} from ${path}` };
}
