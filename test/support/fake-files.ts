/**
 * The filesystem of a fake host. Writes through the Files port are durable immediately, and writes by programs only
 * after a sync. /etc and /run are recreated on every boot.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { appError } from "../../lib/core/app-error.ts";
import { collectStream } from "../../lib/archive/stream.ts";
import { StreamError, streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { isPersistentPath } from "../../lib/core/paths.ts";
import type { Files, FileStat, FileWriteOptions } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import { formatTooLarge } from "../../lib/core/size.ts";
import type { TrackedHostCall } from "./fake-call.ts";
import type { FakeNode } from "./fake-host-model.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";

export interface FakeFilesOptions {
  readonly call: TrackedHostCall;
  /** The files that the image and hardware provide. They are present on every boot, even in /etc and /run. */
  readonly image: Readonly<Record<string, string | Uint8Array>>;
  readonly keptEtc: string | undefined;
  readonly nowMs: () => number;
  /** Called for each path that the Files port writes durably or removes. */
  readonly onWrite?: (path: string, node: FakeNode | undefined) => void;
}

export interface FakeFiles {
  readonly files: Files;
  readonly text: (path: string) => string | undefined;
  readonly node: (path: string) => FakeNode | undefined;
  readonly paths: (below?: string) => readonly string[];
  readonly put: (path: string, content: string | Uint8Array, node?: Partial<FakeNode>) => void;
  readonly drop: (path: string) => void;
  readonly sync: () => void;
  readonly boot: () => void;
}

/** Not a multiple of any block size, so that readers meet chunk boundaries everywhere. */
const CHUNK_BYTES = 50_001;

const VOLATILE = ["/etc/", "/run/", "/tmp/"];

export function fakeFiles({ call, image: imageFiles, keptEtc, nowMs, onWrite }: FakeFilesOptions): FakeFiles {
  const encoder = new TextEncoder();
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const image = new Map<string, FakeNode>();
  for (const [path, content] of Object.entries(imageFiles)) {
    image.set(path, fileNode(typeof content === "string" ? encoder.encode(content) : content, 0o644));
  }
  let live = new Map(image);
  let durable = new Map(image);

  function fileNode(content: Uint8Array, mode: number, owner = "root:root"): FakeNode {
    return { kind: "file", content, mode, owner, mtimeMs: nowMs() };
  }

  /** Wraps a method so that a disk I/O error can be injected into it. */
  const tracked = <T>(name: string, work: () => Result<T, AppError>): Promise<Result<T, AppError>> =>
    call(name, work, () =>
      err(appError("EIO", `${name.split(" ")[1] ?? name} cannot be read or written: disk I/O error`)),
    );

  const normalize = (path: string): string => (path.length > 1 && path.endsWith("/") ? path.replace(/\/+$/, "") : path);
  function hasBelow(map: Map<string, FakeNode>, path: string): boolean {
    const prefix = path === "/" ? "/" : `${path}/`;
    for (const other of map.keys()) if (other.startsWith(prefix)) return true;
    return false;
  }
  const resolve = (path: string, depth = 0): string => {
    const node = live.get(normalize(path));
    if (node?.kind !== "symlink" || node.target === undefined || depth > 10) return normalize(path);
    const base = path.slice(0, path.lastIndexOf("/"));
    return resolve(
      node.target.startsWith("/") ? node.target : new URL(node.target, `file://${base}/`).pathname,
      depth + 1,
    );
  };
  const keptCopy = (path: string): string | undefined =>
    keptEtc !== undefined && isPersistentPath(PERSISTENT_ETC_PATHS, path)
      ? keptEtc + path.slice("/etc".length)
      : undefined;
  const absent = (path: string): { ok: false; error: AppError } => err(appError("ENOENT", `${path} does not exist`));

  function set(path: string, node: FakeNode | undefined, isDurable: boolean): void {
    for (const map of isDurable ? [live, durable] : [live]) {
      if (node === undefined) map.delete(path);
      else map.set(path, node);
    }
  }
  /** Writes the persistent copy first, so that an acknowledged write survives a power loss. */
  function setBoth(path: string, node: FakeNode | undefined): void {
    const kept = keptCopy(path);
    if (kept !== undefined) set(kept, node, true);
    set(path, node, true);
    onWrite?.(path, node);
  }
  function removeTree(path: string): void {
    for (const other of live.keys()) {
      if (other === path || other.startsWith(`${path}/`)) setBoth(other, undefined);
    }
  }
  function read(path: string, maxBytes?: number): Result<Uint8Array, AppError> {
    const node = live.get(resolve(path));
    if (node === undefined || node.kind === "symlink") {
      return hasBelow(live, normalize(path)) ? err(appError("EISDIR", `${path} is a directory`)) : absent(path);
    }
    if (node.kind === "directory") return err(appError("EISDIR", `${path} is a directory`));
    if (maxBytes !== undefined && node.content.length > maxBytes) {
      return err(appError("EFBIG", formatTooLarge(path, node.content.length, maxBytes)));
    }
    return ok(node.content);
  }
  function statOf(path: string): FileStat | null {
    const node = live.get(path);
    if (node === undefined) {
      return path === "/" || hasBelow(live, path)
        ? { kind: "directory", sizeBytes: 4096, mode: 0o755, uid: 0, gid: 0, mtimeMs: 0 }
        : null;
    }
    return { kind: node.kind, sizeBytes: node.content.length, mode: node.mode, uid: 0, gid: 0, mtimeMs: node.mtimeMs };
  }
  const ownerOf = (how: FileWriteOptions): string => `${how.owner?.user ?? "root"}:${how.owner?.group ?? "root"}`;

  const files: Files = {
    read: (path, more) => tracked(`files.read ${path}`, () => read(path, more?.maxBytes)),
    readText: (path, more) =>
      tracked(`files.readText ${path}`, () => {
        const bytes = read(path, more?.maxBytes);
        return bytes.ok ? ok(decoder.decode(bytes.value)) : bytes;
      }),
    async *readChunks(path, range) {
      const bytes = await tracked(`files.readChunks ${path}`, () => read(path));
      if (!bytes.ok) throw new StreamError(bytes.error);
      const part = bytes.value.subarray(range?.offset, range && range.offset + range.sizeBytes);
      for (let at = 0; at < part.length; at += CHUNK_BYTES) yield part.subarray(at, at + CHUNK_BYTES);
    },
    async write(path, content, how) {
      const whole = typeof content === "string" ? encoder.encode(content) : content;
      const bytes = whole instanceof Uint8Array ? ok(whole) : await collectStream(whole).then(ok, streamErrorToResult);
      if (!bytes.ok) return bytes;
      return tracked(`files.write ${path}`, () => {
        if (statOf(path)?.kind === "directory") return err(appError("EISDIR", `${path} is a directory`));
        if (how.isNew === true && statOf(path) !== null) return err(appError("EEXIST", `${path} already exists`));
        setBoth(path, fileNode(bytes.value, how.mode, ownerOf(how)));
        return ok(undefined);
      });
    },
    remove: (path, more) =>
      tracked(`files.remove ${path}`, () => {
        if (more?.recursive === true) removeTree(normalize(path));
        else if (live.get(path)?.kind === "directory" || (!live.has(path) && hasBelow(live, path))) {
          return err(appError("EISDIR", `${path} is a directory`));
        } else setBoth(path, undefined);
        return ok(undefined);
      }),
    rename: (from, to) =>
      tracked(`files.rename ${from} ${to}`, () => {
        const moved = [...live].filter(([path]) => path === from || path.startsWith(`${from}/`));
        if (moved.length === 0) return absent(from);
        removeTree(to);
        for (const [path, node] of moved) {
          setBoth(to + path.slice(from.length), node);
          setBoth(path, undefined);
        }
        return ok(undefined);
      }),
    mkdir: (path, how) =>
      tracked(`files.mkdir ${path}`, () => {
        const node = live.get(normalize(path));
        if (node !== undefined && node.kind !== "directory") return err(appError("EEXIST", `${path} already exists`));
        setBoth(normalize(path), { ...fileNode(new Uint8Array(), how.mode, ownerOf(how)), kind: "directory" });
        return ok(undefined);
      }),
    list: (path) =>
      tracked(`files.list ${path}`, () => {
        const prefix = normalize(path) === "/" ? "/" : `${resolve(path)}/`;
        const names = new Set<string>();
        for (const other of live.keys()) {
          if (other.startsWith(prefix)) names.add(other.slice(prefix.length).split("/")[0] ?? "");
        }
        if (names.size === 0 && live.get(resolve(path))?.kind !== "directory") return absent(path);
        return ok([...names].toSorted());
      }),
    stat: (path, more) =>
      tracked(`files.stat ${path}`, () => ok(statOf(more?.noFollow === true ? normalize(path) : resolve(path)))),
    realpath: (path) =>
      tracked(`files.realpath ${path}`, () => {
        const real = resolve(path);
        return statOf(real) === null ? absent(path) : ok(real);
      }),
    readlink: (path) =>
      tracked(`files.readlink ${path}`, () => {
        const node = live.get(path);
        if (node === undefined) return absent(path);
        return node.target === undefined ? err(appError("EINVAL", `${path} is no link`)) : ok(node.target);
      }),
    symlink: (target, path) =>
      tracked(`files.symlink ${target} ${path}`, () => {
        setBoth(path, { ...fileNode(new Uint8Array(), 0o777), kind: "symlink", target });
        return ok(undefined);
      }),
    keep: (path) =>
      tracked(`files.keep ${path}`, () => {
        const top = normalize(path);
        const kept = keptCopy(top);
        if (kept === undefined) return ok(undefined);
        for (const other of live.keys()) {
          if (other === kept || other.startsWith(`${kept}/`)) set(other, undefined, true);
        }
        for (const [other, node] of live) {
          if (other === top || other.startsWith(`${top}/`)) set(kept + other.slice(top.length), node, true);
        }
        return ok(undefined);
      }),
  };

  function boot(): void {
    for (const path of durable.keys()) {
      if (VOLATILE.some((prefix) => path.startsWith(prefix))) durable.delete(path);
    }
    for (const [path, node] of image) {
      if (VOLATILE.some((prefix) => path.startsWith(prefix))) durable.set(path, node);
    }
    if (keptEtc !== undefined) {
      for (const [path, node] of durable) {
        if (path.startsWith(`${keptEtc}/`)) durable.set(`/etc${path.slice(keptEtc.length)}`, node);
      }
    }
    live = new Map(durable);
  }

  return {
    files,
    text: (path) => {
      const node = live.get(resolve(path));
      return node === undefined || node.kind === "directory" ? undefined : decoder.decode(node.content);
    },
    node: (path) => live.get(path),
    paths: (below = "/") =>
      [...live.keys()].filter((path) => path.startsWith(below) && live.get(path)?.kind !== "directory").toSorted(),
    put: (path, content, node = {}) =>
      set(
        path,
        { ...fileNode(typeof content === "string" ? encoder.encode(content) : content, 0o644), ...node },
        false,
      ),
    drop: (path) => set(path, undefined, false),
    sync: () => {
      durable = new Map(live);
    },
    boot,
  };
}
