import { readlinkSync, watch, type FSWatcher } from "node:fs";
import { dirname } from "node:path";
import type { FileWatcher } from "../core/ports.ts";

/**
 * Watches paths with inotify on every directory from the root down, filtered by name, so that it also sees directories
 * that are created or moved and files that are replaced by rename. Symlinks are followed, because secret agents often
 * swap one far from the path. Changes in a directory that cannot be watched are left to polling.
 */
export const watchPaths: FileWatcher = (paths, onChange) => {
  const files = new Set(paths);
  let watchers: FSWatcher[] = [];
  let isClosed = false;
  const close = (): void => {
    for (const each of watchers) each.close();
    watchers = [];
  };
  const arm = (): void => {
    close();
    for (const [directory, watchedNames] of namesByDirectory(paths)) {
      try {
        const watcher = watch(directory, { persistent: false }, (event, name) => {
          if (isClosed || (typeof name === "string" && !watchedNames.has(name))) return;
          // A parent or the file itself was replaced, possibly by a symlink that leads elsewhere, so set up the watches
          // again.
          if (event === "rename" || typeof name !== "string" || !files.has(join(directory, name))) arm();
          onChange();
        });
        watcher.on("error", () => undefined);
        watchers.push(watcher);
      } catch {
        // The directory does not exist. The watch on its parent reports when it appears.
      }
    }
  };
  arm();
  return {
    close() {
      isClosed = true;
      close();
    },
  };
};

const join = (directory: string, name: string): string => (directory === "/" ? `/${name}` : `${directory}/${name}`);

/**
 * Maps each directory to the names in it that lead to a watched path. Directories are ordered from the root down, so
 * that a parent's watch sees anything created while the watches are being set up.
 */
function namesByDirectory(paths: readonly string[]): ReadonlyMap<string, ReadonlySet<string>> {
  const names = new Map<string, Set<string>>();
  for (const at of paths.flatMap(traversedPaths)) {
    const directory = dirname(at);
    const known = names.get(directory) ?? new Set();
    names.set(directory, known.add(at.slice(at.lastIndexOf("/") + 1)));
  }
  return new Map([...names].toSorted(([a], [b]) => a.length - b.length));
}

/** The kernel's limit for following symlinks, from path_resolution(7). */
const MAX_SYMLINKS = 40;

/** Returns every directory, symlink and file that is traversed when resolving a path, including the path itself. */
function traversedPaths(path: string): readonly string[] {
  const found: string[] = [];
  const rest = path.split("/");
  let at = "/";
  let links = 0;
  for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
    if (name === "" || name === ".") continue;
    if (name === "..") {
      at = dirname(at);
      continue;
    }
    const next = join(at, name);
    found.push(next);
    const target = linkTarget(next);
    if (target === undefined) at = next;
    else if (++links > MAX_SYMLINKS) return found;
    else {
      if (target.startsWith("/")) at = "/";
      rest.unshift(...target.split("/"));
    }
  }
  return found;
}

function linkTarget(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}
