/**
 * Simulates the k0s manifest deployer. Each directory under manifests/ is a stack, which is applied when k0s becomes
 * the leader and when one of its .yaml files changes. If an object is rejected, k0s tries ten times within a minute,
 * and then not again until a file is touched.
 */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { MAX_STACK_ATTEMPTS, stackRetryDelayMs } from "../backoff.ts";
import { writeSimLog } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";
import { usesHelmStackDirectory } from "./built-in-stacks.ts";
import { parseStackFiles } from "./read.ts";
import { applySimStack, pruneSimStack } from "./stack.ts";

/** k0s manages these stacks itself. It leaves a note in their directories and applies nothing from them. */
const RESERVED = new Set(["helm", "api-config", "autopilot", "etcd-member", "bootstraprbac", "windows"]);
/** Changes are debounced for this long. */
const SETTLE_MS = 1000;

interface StackProgress {
  /** The signature of the files at the last poll. */
  seen: string;
  /** When the latest change's debounce ends, or undefined if no change is pending. */
  settledMs: number | undefined;
  /** The number of attempts in the current round. */
  tries: number;
  dueMs: number | undefined;
}

const manifestsIn = (directory: string): readonly string[] =>
  readdirSync(directory)
    .filter((name) => name.endsWith(".yaml") && statSync(join(directory, name)).isFile())
    .toSorted();

/** The signature includes the mtime, so a touched file counts as changed. */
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

function applyDirectory(store: SimObjectStore, stack: string, directory: string): string | undefined {
  const files = manifestsIn(directory).map((name) => ({ name, text: readFileSync(join(directory, name), "utf8") }));
  const content = parseStackFiles(files);
  if (!content.isRead) return content.problem;
  const failures = applySimStack(store, stack, content.objects);
  return failures.length === 0 ? undefined : failures.join("\n");
}

/**
 * Returns a function that polls the stacks once. A directory that is moved away counts as removed; upstream may keep
 * its objects, but nothing should rely on that.
 */
export function createSimManifestDeployer(options: {
  readonly store: SimObjectStore;
  readonly root: string;
  readonly leads: () => boolean;
  readonly nowMs: () => number;
}): () => void {
  const { store, root, leads, nowMs } = options;
  const stacks = new Map<string, StackProgress>();

  function pollStack(name: string): void {
    const directory = join(root, name);
    const seen = signatureOf(directory);
    const stack = stacks.get(name) ?? { seen, settledMs: nowMs() + SETTLE_MS, tries: 0, dueMs: undefined };
    stacks.set(name, stack);
    if (stack.seen !== seen) stack.settledMs = nowMs() + SETTLE_MS;
    stack.seen = seen;
    // A change during a round of retries starts a new round only after the ten attempts. Each attempt rereads the
    // files.
    if (stack.dueMs === undefined && stack.settledMs !== undefined && nowMs() >= stack.settledMs) {
      writeSimLog("info", "Applying manifests", `applier-${name}`);
      Object.assign(stack, { settledMs: undefined, tries: 0, dueMs: nowMs() });
    }
    if (stack.dueMs === undefined || nowMs() < stack.dueMs) return;
    const error = applyDirectory(store, name, directory);
    stack.dueMs = undefined;
    if (error === undefined) return;
    stack.tries += 1;
    const message = `Failed to apply manifests in attempt #${stack.tries}, retrying after backoff`;
    writeSimLog("warning", message, `applier-${name}`, { error });
    if (stack.tries < MAX_STACK_ATTEMPTS) stack.dueMs = nowMs() + stackRetryDelayMs(stack.tries);
    else writeSimLog("error", "Failed to apply manifests", `applier-${name}`, { error });
  }

  return () => {
    if (!leads()) {
      stacks.clear();
      return;
    }
    for (const name of stacksIn(root)) {
      if (!RESERVED.has(name) || (name === "helm" && usesHelmStackDirectory())) pollStack(name);
      else if (!existsSync(join(root, name, "ignored.txt")))
        writeFileSync(join(root, name, "ignored.txt"), `The contents of ${name} are ignored by k0s.\n`);
    }
    for (const name of stacks.keys())
      if (!existsSync(join(root, name))) {
        stacks.delete(name);
        pruneSimStack(store, name, new Set());
      }
  };
}
