/**
 * Declares a test's prerequisites on the machine. A test lists them in its name, as in `[needs root, mdadm]`, which
 * keeps it out of the fast tier. The runner fails a test that was skipped although the machine meets them all.
 */
import { test } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

const repository = join(import.meta.dir, "../..");

/** `./dev test` installs the Kubernetes binaries in this directory if it can. */
const kubernetes = join(repository, "out/kubernetes/bin");
const kubeRouter = join(repository, "out/kube-router");

/** A PATH that puts our Kubernetes binaries before any other kubectl on the machine. */
export const pathWithKubernetesTools = `${kubernetes}:${kubeRouter}:${process.env["PATH"] ?? ""}`;

/** The directory where `./dev test` installs the oldest Node.js that cctl supports, with its npm. */
export const nodeJsBinDirectory = join(repository, "out/node/bin");

/** A host with cgroup v1 may have the unified hierarchy beside it. */
export const findCgroup2Mount = (): string | undefined =>
  ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].find((path) => existsSync(`${path}/cgroup.procs`));

/** The S3 server that `./dev test` installs if it can. */
export const seaweedFsProgram = join(repository, "out/s3/bin/weed");

/** The containerd of k0s's version, which `./dev test` builds if it can. */
export const k0sContainerdProgram = join(repository, "out/containerd/containerd");

/** The restic of the image's version, which `./dev test` builds if it can. */
export const resticProgram = join(repository, "out/restic/restic");
export const pathWithRestic = `${dirname(resticProgram)}:${process.env["PATH"] ?? ""}`;

const PATH = `${pathWithKubernetesTools}:/usr/sbin:/sbin`;

const BESIDE_BUNDLE = " beside the image bundle";
export const NEEDS_TRAEFIK = [`traefik.tgz${BESIDE_BUNDLE}`, `traefik-image.tar${BESIDE_BUNDLE}`] as const;
export const NEEDS_POSTGRES = `postgres-image.tar${BESIDE_BUNDLE}`;

function findFileBesideBundle(name: string): string | undefined {
  const bundle = process.env["CORIUM_K0S_IMAGES"] ?? "";
  const path = join(dirname(bundle), name);
  return !["", "download"].includes(bundle) && existsSync(path) ? resolve(path) : undefined;
}

/** Returns the path of a file that the test has declared as a need. */
export function getFileBesideBundle(name: string): string {
  const path = findFileBesideBundle(name);
  if (path === undefined) throw new Error(`this test must be skipped: it needs ${name}${BESIDE_BUNDLE}`);
  return path;
}

/** The prerequisites that have their own check. Any other prerequisite is the name of a program. */
const customChecks: Readonly<Record<string, () => boolean>> = {
  root: () => process.getuid?.() === 0,
  systemd: () => existsSync("/run/systemd/system"),
  "loop devices": () =>
    process.getuid?.() === 0 &&
    Bun.which("losetup") !== null &&
    Bun.spawnSync(["losetup", "--find"], { stdout: "ignore", stderr: "ignore" }).exitCode === 0,
  "network namespaces": () => {
    if (process.getuid?.() !== 0 || Bun.which("ip", { PATH }) === null) return false;
    const name = `corium-${process.pid}`;
    const ip = (verb: string): number | null =>
      Bun.spawnSync(["ip", "netns", verb, name], { env: { PATH }, stdout: "ignore", stderr: "ignore" }).exitCode;
    return ip("add") === 0 && ip("del") === 0;
  },
  "Node 26": () => existsSync(join(nodeJsBinDirectory, "node")),
  "S3 server": () => existsSync(seaweedFsProgram),
  "containerd 2": () => existsSync(k0sContainerdProgram),
  restic: () => existsSync(resticProgram),
  "cgroup v2": () => findCgroup2Mount() !== undefined,
  "/dev/fuse": () => existsSync("/dev/fuse"),
  /** For container and VM tests. The runner sets this variable to the k0s that it has chosen. */
  "a real k0s to run pods": () => ![undefined, "", "sim"].includes(process.env["CORIUM_K0S"]),
  CORIUM_OLDER_K0S: () => Boolean(process.env["CORIUM_OLDER_K0S"]),
  CORIUM_OLDER_K0S_IMAGES: () => Boolean(process.env["CORIUM_OLDER_K0S_IMAGES"]),
  /** For contract tests against a real k0s, which K0S=/path selects. */
  "a real k0s": () => process.env["K0S"] !== undefined,
  /** Enables the test that renews a mirrored system, which is too slow to run by default. */
  CORIUM_VM_MIRRORED: () => process.env["CORIUM_VM_MIRRORED"] !== undefined,
  "the stand-in": () => process.env["K0S"] === undefined,
};

export function isPrerequisiteMet(need: string): boolean {
  if (need.endsWith(BESIDE_BUNDLE)) return findFileBesideBundle(need.replace(BESIDE_BUNDLE, "")) !== undefined;
  return customChecks[need]?.() ?? Bun.which(need, { PATH }) !== null;
}

/** Parses the prerequisites from the `[needs …]` part of a test's name. */
export function parsePrerequisites(name: string): readonly string[] | undefined {
  const found = /\[needs ([^\]]+)\]/.exec(name)?.[1];
  return found?.split(",").map((need) => need.trim());
}

/** Defines a test that is skipped, with the reason in its name, if a prerequisite is not met. */
export function testNeeding(
  needs: readonly string[],
  name: string,
  run: () => void | Promise<void>,
  timeoutMs?: number,
): void {
  const missing = needs.filter((need) => !isPrerequisiteMet(need));
  if (missing.length > 0) test.skip(`${name} [needs ${missing.join(", ")}]`, () => undefined);
  else test(needs.length === 0 ? name : `${name} [needs ${needs.join(", ")}]`, run, timeoutMs);
}
