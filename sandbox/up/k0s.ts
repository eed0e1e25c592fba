/** Chooses the k0s for the `./dev up` VM: the real one if it can run on this host, otherwise the simulator. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { prepareK0sArtifact } from "../../iso/build/k0s.ts";
import { BuildError } from "../../iso/build/run.ts";
import { parseK0sVersion } from "../../k0s/parse.ts";
import { type Architecture, HOST_ARCHITECTURE } from "../../lib/core/architecture.ts";

export interface ChosenK0s {
  /** The arguments for iso/build.ts. */
  readonly argv: readonly string[];
  /** The host path of the real k0s binary, which also provides kubectl. It is undefined for the simulator. */
  readonly program?: string;
  /** A human-readable description. */
  readonly name: string;
}

export interface DevK0sBinaryOptions {
  /** Defaults to the host's. */
  readonly architecture?: Architecture;
  /** The value of `--k0s`: `sim`, `download` or a file path. If undefined, the release is used if it can be. */
  readonly given: string | undefined;
  /** The free memory on the host. */
  readonly memoryMiB: number;
  /** True if k0s would run in a VM without KVM. */
  readonly isEmulated?: boolean;
  readonly stallSeconds?: number;
  /** Overrides the base URL of k0s releases. */
  readonly releases?: string;
  readonly cache?: string;
}

const repository = join(import.meta.dir, "../..");
const VERSION_TIMEOUT_MS = 20_000;
/** The memory that a VM needs to run real Kubernetes. */
export const REAL_K0S_MEMORY_MIB = 6144;

export const SIMULATOR: ChosenK0s = {
  argv: ["--k0s", "sim"],
  name: "a k0s SIMULATOR for tests, which is not Kubernetes and runs no workloads",
};

export const REAL_KUBERNETES_HINT =
  "for real Kubernetes without KVM, run `sudo ./dev up --stop`, then `sudo ./dev up --container`";

/** k0s has no setting for this limit. */
const TOO_SLOW_WITHOUT_KVM =
  "k0s exits if a component takes more than two minutes to start, which is likely without KVM";

/** Chooses the k0s to run. If it falls back to the simulator, it reports the reason through `emit`. */
export function chooseK0s(options: DevK0sBinaryOptions, emit: (text: string) => void): ChosenK0s {
  const { architecture = HOST_ARCHITECTURE, given, memoryMiB, isEmulated = false } = options;
  if (given === "sim") return SIMULATOR;
  if (architecture !== HOST_ARCHITECTURE) {
    // The same binary also serves as kubectl on the host.
    const reason = `./dev up runs the real k0s only on the architecture of this machine, not on ${architecture}`;
    if (given !== undefined) throw new Error(`${reason}; pass --k0s sim`);
    emit(reason);
    return SIMULATOR;
  }
  const isLowOnMemory = memoryMiB < REAL_K0S_MEMORY_MIB;
  const memory = `a VM with real k0s needs ${REAL_K0S_MEMORY_MIB} MiB of memory, but only ${memoryMiB} MiB are free on this host`;
  if (given !== undefined) {
    if (isLowOnMemory) throw new Error(`${memory}; pass --k0s sim to use the simulator, which needs less`);
    const chosen = given === "download" ? downloadRelease(options) : chooseK0sFile(resolve(given));
    if (isEmulated) emit(`warning: ${TOO_SLOW_WITHOUT_KVM}; \`sudo ./dev up --container\` needs no KVM`);
    return chosen;
  }
  if (isEmulated) {
    emit(`using the k0s simulator: the real ${TOO_SLOW_WITHOUT_KVM}`);
    emit(REAL_KUBERNETES_HINT);
    return SIMULATOR;
  }
  if (isLowOnMemory) {
    emit(memory);
    return SIMULATOR;
  }
  try {
    return downloadRelease(options);
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    const [why] = error.message.split("\n");
    emit(`${why}; using the simulator instead (pass --k0s PATH to use a local file)`);
    return SIMULATOR;
  }
}

function downloadRelease({ cache, releases, stallSeconds }: DevK0sBinaryOptions): ChosenK0s {
  const { tree } = prepareK0sArtifact({
    architecture: HOST_ARCHITECTURE,
    source: "download",
    repository,
    cache: cache ?? join(repository, "out/cache"),
    work: join(repository, "out/work", String(process.pid)),
    stallSeconds,
    ...(releases === undefined ? {} : { releases }),
  });
  return { argv: ["--k0s", "download"], program: join(tree, "usr/bin/k0s"), name: "the official k0s release" };
}

function chooseK0sFile(path: string): ChosenK0s {
  if (!existsSync(path)) throw new Error(`--k0s ${path}: no such file`);
  let printed = "";
  try {
    printed = Bun.spawnSync([path, "version"], { stdin: "ignore", timeout: VERSION_TIMEOUT_MS }).stdout.toString();
  } catch {
    // The file cannot be executed on this host; the version check below reports that.
  }
  const version = parseK0sVersion(printed);
  if (!version.ok)
    throw new Error(`--k0s ${path} is not a k0s binary for this machine: \`${path} version\` printed no version`);
  if (version.value.endsWith("-sim")) throw new Error(`--k0s ${path} is the k0s simulator; use --k0s sim instead`);
  return { argv: ["--k0s", path, "--unlocked-k0s"], program: path, name: `k0s ${version.value} from ${path}` };
}
