/**
 * The manifest deployer: each folder below manifests/ is a stack. It is applied when k0s comes to lead and when a .yaml of it
 * changes, ten times within a minute where something is refused, and after that not before a file is touched again.
 */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { STACK_TRIES, stackDelayMs } from "../backoff.ts";
import { log } from "../stand-in.ts";
import type { Store } from "../store.ts";
import { hasHelmDirectory } from "./own-stacks.ts";
import { readStack } from "./read.ts";
import { applyStack, prune } from "./stack.ts";

/** Handled by k0s itself: a note is left there and nothing applied. */
const RESERVED = new Set(["helm", "api-config", "autopilot", "etcd-member", "bootstraprbac", "windows"]);
/** Changes are gathered for so long. */
const SETTLE_MS = 1000;

interface Stack {
  /** The files as they were last seen. */
  seen: string;
  /** When the last change will have settled; undefined: none since it was taken up. */
  settledMs: number | undefined;
  /** Tries so far of the round that goes on. */
  tries: number;
  dueMs: number | undefined;
}

const manifestsIn = (directory: string): readonly string[] =>
  readdirSync(directory)
    .filter((name) => name.endsWith(".yaml") && statSync(join(directory, name)).isFile())
    .toSorted();

/** A file that is touched counts as changed. */
function signatureOf(directory: string): string {
  return manifestsIn(directory)
    .map((name) => {
      const { ino, size, mtimeMs } = statSync(join(directory, name));
      return `${name} ${ino} ${size} ${mtimeMs}`;
    })
    .join("\n");
}

const stacksIn = (root: string): readonly string[] =>
  existsSync(root) ? readdirSync(root).filter((name) => statSync(join(root, name)).isDirectory()) : [];

function applyFolder(store: Store, stack: string, directory: string): string | undefined {
  const files = manifestsIn(directory).map((name) => ({ name, text: readFileSync(join(directory, name), "utf8") }));
  const content = readStack(files);
  if (!content.isRead) return content.problem;
  const failures = applyStack(store, stack, content.objects);
  return failures.length === 0 ? undefined : failures.join("\n");
}

/**
 * Gives the function that looks once. A folder that is moved away counts as removed: upstream may keep its objects then,
 * and nobody should rely on that.
 */
export function createDeployer(options: {
  readonly store: Store;
  readonly root: string;
  readonly leads: () => boolean;
  readonly nowMs: () => number;
}): () => void {
  const { store, root, leads, nowMs } = options;
  const stacks = new Map<string, Stack>();

  function lookAt(name: string): void {
    const directory = join(root, name);
    const seen = signatureOf(directory);
    const stack = stacks.get(name) ?? { seen, settledMs: nowMs() + SETTLE_MS, tries: 0, dueMs: undefined };
    stacks.set(name, stack);
    if (stack.seen !== seen) stack.settledMs = nowMs() + SETTLE_MS;
    stack.seen = seen;
    // A change while it is tried is taken up when the ten are over; each try reads the files anew.
    if (stack.dueMs === undefined && stack.settledMs !== undefined && nowMs() >= stack.settledMs) {
      log("info", "Applying manifests", `applier-${name}`);
      Object.assign(stack, { settledMs: undefined, tries: 0, dueMs: nowMs() });
    }
    if (stack.dueMs === undefined || nowMs() < stack.dueMs) return;
    const error = applyFolder(store, name, directory);
    stack.dueMs = undefined;
    if (error === undefined) return;
    stack.tries += 1;
    const said = `Failed to apply manifests in attempt #${stack.tries}, retrying after backoff`;
    log("warning", said, `applier-${name}`, { error });
    if (stack.tries < STACK_TRIES) stack.dueMs = nowMs() + stackDelayMs(stack.tries);
    else log("error", "Failed to apply manifests", `applier-${name}`, { error });
  }

  return () => {
    if (!leads()) {
      stacks.clear();
      return;
    }
    for (const name of stacksIn(root)) {
      if (!RESERVED.has(name) || (name === "helm" && hasHelmDirectory())) lookAt(name);
      else if (!existsSync(join(root, name, "ignored.txt")))
        writeFileSync(join(root, name, "ignored.txt"), `The contents of ${name} are ignored by k0s.\n`);
    }
    for (const name of stacks.keys())
      if (!existsSync(join(root, name))) {
        stacks.delete(name);
        prune(store, name, new Set());
      }
  };
}
