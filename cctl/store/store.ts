/**
 * What the operator's machine keeps: the CA and its key, one client certificate, the key to backups, and the
 * fingerprint of each enrolled node. One folder, 0700; keys 0600.
 */
import { parseDocument, stringify } from "yaml";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Clock, Files, WriteOptions } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { type PinnedNode, type Target, resolveIn, withName, withPinned, without } from "./pins.ts";

export const storeFiles = {
  ca: "operator-ca.pem",
  caKey: "operator-ca.key",
  certificate: "client.crt",
  key: "client.key",
  backupKey: "backups.key",
  config: "config.yaml",
  ledger: "certificates.json",
} as const;

export interface Store {
  readonly dir: string;
  readonly path: (file: keyof typeof storeFiles) => string;
  /** Absent files are `undefined`. */
  readonly readText: (file: keyof typeof storeFiles) => Promise<Result<string | undefined, AppError>>;
  /** Refuses a key that other users of the machine may read. */
  readonly readKey: (file: "caKey" | "key" | "backupKey") => Promise<Result<Secret | undefined, AppError>>;
  readonly write: (
    file: keyof typeof storeFiles,
    content: string,
    options?: Pick<WriteOptions, "isNew">,
  ) => Promise<Result<void, AppError>>;
  readonly nodes: () => Promise<Result<readonly PinnedNode[], AppError>>;
  /**
   * Replaces what was known under that address; one cctl at a time, so that none loses what another pinned. A node that
   * is known at another address takes its name along. The value is what it is called now.
   */
  readonly pin: (node: PinnedNode, clock: Pick<Clock, "sleep">) => Promise<Result<string | undefined, AppError>>;
  /** `undefined` leaves it without a name. */
  readonly rename: (
    address: string,
    name: string | undefined,
    clock: Pick<Clock, "sleep">,
  ) => Promise<Result<void, AppError>>;
  /** Absent: it was not known. */
  readonly forget: (text: string, clock: Pick<Clock, "sleep">) => Promise<Result<PinnedNode | undefined, AppError>>;
  /** An address, or the name of an enrolled node. */
  readonly resolve: (text: string) => Promise<Result<Target, AppError>>;
}

export function openStore(files: Files, dir: string): Store {
  const path = (file: keyof typeof storeFiles): string => `${dir}/${storeFiles[file]}`;
  const readText: Store["readText"] = async (file) => {
    const read = await files.readText(path(file));
    if (!read.ok && read.error.code === "ENOENT") return ok(undefined);
    return read;
  };
  const write: Store["write"] = async (file, content, options) => {
    const made = await files.mkdir(dir, { mode: 0o700 });
    if (!made.ok) return made;
    const isSecret = storeFiles[file].endsWith(".key");
    return files.write(path(file), content, { mode: isSecret ? 0o600 : 0o644, ...options });
  };
  const nodes: Store["nodes"] = async () => {
    const text = await readText("config");
    if (!text.ok) return text;
    return text.value === undefined ? ok([]) : parseNodes(text.value, path("config"));
  };
  /** `change` gets what is known now, and says what shall be. */
  const update = async <T>(
    clock: Pick<Clock, "sleep">,
    change: (known: readonly PinnedNode[]) => { readonly nodes: readonly PinnedNode[]; readonly value: T },
  ): Promise<Result<T, AppError>> => {
    const made = await files.mkdir(dir, { mode: 0o700 });
    if (!made.ok) return made;
    const lock = `${path("config")}.lock`;
    const taken = await takeLock(files, lock, clock);
    if (!taken.ok) return taken;
    try {
      const known = await nodes();
      if (!known.ok) return known;
      const changed = change(known.value);
      const written = await write("config", formatNodes(changed.nodes));
      return written.ok ? ok(changed.value) : written;
    } finally {
      await files.remove(lock);
    }
  };
  const resolve: Store["resolve"] = async (text) => {
    const known = await nodes();
    return known.ok ? resolveIn(known.value, text) : known;
  };
  return {
    dir,
    path,
    readText,
    write,
    nodes,
    async readKey(file) {
      const stat = await files.stat(path(file));
      if (!stat.ok) return stat;
      if (stat.value === null) return ok(undefined);
      if ((stat.value.mode & 0o077) !== 0) {
        return fail("store", `${path(file)} may be read by others`, { hint: `chmod 600 ${path(file)}` });
      }
      const text = await files.readText(path(file));
      return text.ok ? ok(new Secret(storeFiles[file], text.value)) : text;
    },
    pin: (node, clock) =>
      update(clock, (known) => {
        const nodes = withPinned(known, node);
        return { nodes, value: nodes.find(({ address }) => address === node.address)?.name };
      }),
    async rename(address, name, clock) {
      const updated = await update(clock, (known) => {
        const named = withName(known, address, name);
        return { nodes: named.ok ? named.value : known, value: named.ok ? ok(undefined) : named };
      });
      return updated.ok ? updated.value : updated;
    },
    async forget(text, clock) {
      const target = await resolve(text);
      if (!target.ok) return target;
      const { pinned } = target.value;
      if (pinned === undefined) return ok(undefined);
      return update(clock, (known) => ({
        nodes: without(known, pinned),
        value: pinned,
      }));
    },
    resolve,
  };
}

/** Held for as long as it takes to write one small file: one that stays for ten seconds is of a cctl that was killed. */
export async function takeLock(
  files: Files,
  path: string,
  clock: Pick<Clock, "sleep">,
): Promise<Result<void, AppError>> {
  let madeMs: number | undefined;
  for (let looks = 0; ; looks += 1) {
    const taken = await files.write(path, "", { mode: 0o600, isNew: true });
    if (taken.ok || taken.error.code !== "EEXIST") return taken;
    const lock = await files.stat(path);
    if (!lock.ok) return lock;
    if (lock.value?.mtimeMs !== madeMs) [madeMs, looks] = [lock.value?.mtimeMs, 0];
    const removed = looks < 100 ? ok(undefined) : await files.remove(path);
    if (!removed.ok) return removed;
    await clock.sleep(100);
  }
}

function parseNodes(text: string, file: string): Result<readonly PinnedNode[], AppError> {
  const damaged = (reason: string): Result<never, AppError> =>
    fail("store", `${file} can't be read: ${reason}`, { hint: "repair it, or move it away and enroll again" });
  const document = parseDocument(text, { strict: true });
  if (document.errors[0] !== undefined) return damaged(document.errors[0].message.split("\n")[0] ?? "not YAML");
  const root: unknown = document.toJS();
  if (root === null) return ok([]);
  const entries: unknown = typeof root === "object" && "nodes" in root ? root.nodes : undefined;
  if (typeof entries !== "object" || entries === null) return damaged("wanted a map under 'nodes'");
  const nodes: PinnedNode[] = [];
  for (const [address, entry] of Object.entries(entries) as [string, unknown][]) {
    const fields = typeof entry === "object" && entry !== null ? (entry as Record<string, unknown>) : {};
    const { fingerprint, name } = fields;
    if (typeof fingerprint !== "string" || !/^SHA256:[A-Za-z0-9+/]{43}$/.test(fingerprint)) {
      return damaged(`${address} has no fingerprint`);
    }
    nodes.push({ address, fingerprint, ...(typeof name === "string" ? { name } : {}) });
  }
  return ok(nodes);
}

function formatNodes(nodes: readonly PinnedNode[]): string {
  const entries = nodes.map(({ address, fingerprint, name }) => [
    address,
    { fingerprint, ...(name === undefined ? {} : { name }) },
  ]);
  const head = "# Kept by cctl: the fingerprint each node is known by.\n";
  return head + stringify({ nodes: Object.fromEntries(entries) }, { lineWidth: 0 });
}
