/**
 * What a test needs of the machine it runs on. A test that can't run carries its needs in its name, `[needs root,
 * mdadm]`; the runner prints them, and fails when the machine has all of them after all.
 */
import { test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";

const repository = join(import.meta.dir, "../..");

/** `./dev test` installs Kubernetes there, where it can. */
const kubernetes = join(repository, "out/kubernetes/bin");

/** Before the machine's own: whatever else is called kubectl there. */
export const kubernetesPath = `${kubernetes}:${process.env["PATH"] ?? ""}`;

/** Likewise the oldest Node that cctl runs on, with its npm. */
export const nodeFolder = join(repository, "out/node/bin");

const PATH = `${kubernetesPath}:/usr/sbin:/sbin`;

/** Words with a meaning of their own; any other need is a program. */
const special: Readonly<Record<string, () => boolean>> = {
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
      Bun.spawnSync(["ip", "netns", verb, name], { stdout: "ignore", stderr: "ignore" }).exitCode;
    return ip("add") === 0 && ip("del") === 0;
  },
  "Node 22 in out/node": () => existsSync(join(nodeFolder, "node")),
  "/dev/fuse": () => existsSync("/dev/fuse"),
  /** For container tests. The runner sets this variable to the k0s that it has chosen. */
  "a real k0s to run pods": () => ![undefined, "", "sim"].includes(process.env["CORIUM_K0S"]),
  /** Contract tests against a real k0s: K0S=/path. */
  "a real k0s": () => process.env["K0S"] !== undefined,
  /** The renewal of a mirrored system, which is too slow to run by default. */
  CORIUM_VM_MIRRORED: () => process.env["CORIUM_VM_MIRRORED"] !== undefined,
  "the stand-in": () => process.env["K0S"] === undefined,
};

export function isMet(need: string): boolean {
  return special[need]?.() ?? Bun.which(need, { PATH }) !== null;
}

/** The needs written in a test's name. */
export function needsIn(name: string): readonly string[] | undefined {
  const found = /\[needs ([^\]]+)\]/.exec(name)?.[1];
  return found?.split(",").map((need) => need.trim());
}

/** A test that is skipped, saying why, where one of its needs is not met. */
export function testNeeding(
  needs: readonly string[],
  name: string,
  run: () => void | Promise<void>,
  timeoutMs?: number,
): void {
  const missing = needs.filter((need) => !isMet(need));
  if (missing.length > 0) test.skip(`${name} [needs ${missing.join(", ")}]`, () => undefined);
  else test(name, run, timeoutMs);
}
