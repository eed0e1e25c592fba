/**
 * The cctl store: the directory on the operator's machine that holds the CA and its key, one client certificate, the
 * backup key and each enrolled node's fingerprint. The directory has mode 0700 and the keys 0600.
 */
import { parseDocument, stringify } from "yaml";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Clock, Files, FileWriteOptions } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import {
  type PinnedNode,
  type ResolvedNode,
  resolveNodeInPins,
  selectorForNode,
  withNodeRenamed,
  withNodePinned,
  withNodeForgotten,
} from "./pins.ts";
import { readUserText } from "./user-text.ts";

export const cctlStoreFileNames = {
  ca: "operator-ca.pem",
  caKey: "operator-ca.key",
  certificate: "client.crt",
  key: "client.key",
  backupKey: "backups.key",
  config: "config.yaml",
  claims: "claims.json",
  seenClusters: "seen-clusters.json",
  nodeCertificates: "nodes.crt",
  ledger: "certificates.json",
} as const;

/** Every release of cctl has begun the node list with this line, so it also identifies the store. */
const NODE_LIST_HEADER = "# Kept by cctl: the fingerprint each node is known by.";

export interface CctlStore {
  readonly dir: string;
  readonly path: (file: keyof typeof cctlStoreFileNames) => string;
  /** Reads a store file, or returns undefined if it does not exist. */
  readonly readText: (file: keyof typeof cctlStoreFileNames) => Promise<Result<string | undefined, AppError>>;
  /** Refuses a key that other users of the machine may read. */
  readonly readKey: (file: "caKey" | "key" | "backupKey") => Promise<Result<Secret | undefined, AppError>>;
  readonly write: (
    file: keyof typeof cctlStoreFileNames,
    content: string,
    options?: Pick<FileWriteOptions, "isNew">,
  ) => Promise<Result<void, AppError>>;
  /** Fails if another program wrote the store. Every write checks this. */
  readonly checkOwnership: () => Promise<Result<void, AppError>>;
  readonly nodes: () => Promise<Result<readonly PinnedNode[], AppError>>;
  /**
   * Pins a node, replacing any entry at that address, and returns its current name. A node known at another address
   * keeps its name. The write is locked, so concurrent cctl processes do not lose each other's pins.
   */
  readonly pin: (node: PinnedNode, clock: Pick<Clock, "sleep">) => Promise<Result<string | undefined, AppError>>;
  /** Pins several nodes in order, with a single write. */
  readonly pinAll: (nodes: readonly PinnedNode[], clock: Pick<Clock, "sleep">) => Promise<Result<void, AppError>>;
  /** Renames the node at an address. Passing undefined removes its name. */
  readonly rename: (
    address: string,
    name: string | undefined,
    clock: Pick<Clock, "sleep">,
  ) => Promise<Result<void, AppError>>;
  /** Removes a node and returns its entry, or undefined if it was not known. */
  readonly forget: (text: string, clock: Pick<Clock, "sleep">) => Promise<Result<PinnedNode | undefined, AppError>>;
  /** Resolves an address or the name of an enrolled node. */
  readonly resolve: (text: string) => Promise<Result<ResolvedNode, AppError>>;
}

export function openCctlStore(files: Files, dir: string): CctlStore {
  const path = (file: keyof typeof cctlStoreFileNames): string => `${dir}/${cctlStoreFileNames[file]}`;
  const readText: CctlStore["readText"] = async (file) => {
    const read = await readUserText(files, path(file));
    if (!read.ok && read.error.code === "ENOENT") return ok(undefined);
    return read;
  };
  const checkOwnership: CctlStore["checkOwnership"] = async () => {
    const [config, ledger] = [await readText("config"), await readText("ledger")];
    if (!config.ok) return config;
    if (config.value?.includes(NODE_LIST_HEADER) || (ledger.ok && ledger.value)) return ok(undefined);
    const [caKey, key] = [await readText("caKey"), config.value ? await readText("key") : ok(undefined)];
    if (!caKey.ok) return caKey;
    if (!key.ok) return key;
    // Corium-OS uses the same directory and file names, but writes its keys in SEC 1 format. cctl writes PKCS #8.
    if (![caKey, key].some(({ value }) => value?.includes("BEGIN EC PRIVATE KEY"))) return ok(undefined);
    return fail("store", `${dir} was written by another program, probably the cctl of Corium-OS; it was not changed`, {
      hint: "set CORIUM_DIR or pass --dir to use another directory",
    });
  };
  const write: CctlStore["write"] = async (file, content, options) => {
    const owned = await checkOwnership();
    if (!owned.ok) return owned;
    const created = await files.mkdir(dir, { mode: 0o700 });
    if (!created.ok) return created;
    const isSecret = cctlStoreFileNames[file].endsWith(".key");
    return files.write(path(file), content, { mode: isSecret ? 0o600 : 0o644, ...options });
  };
  let parsed: { readonly text: string; readonly nodes: Result<readonly PinnedNode[], AppError> } | undefined;
  const nodes: CctlStore["nodes"] = async () => {
    const text = await readText("config");
    if (!text.ok) return text;
    if (text.value === undefined) return ok([]);
    // The file is read every time, because another cctl may change it. Parsing it takes far longer than reading it.
    if (parsed?.text !== text.value) parsed = { text: text.value, nodes: parseNodes(text.value, path("config")) };
    return parsed.nodes;
  };
  /** Updates the node list under a lock. `change` receives the current list and returns the new one. */
  const update = async <T>(
    clock: Pick<Clock, "sleep">,
    change: (known: readonly PinnedNode[]) => { readonly nodes: readonly PinnedNode[]; readonly value: T },
  ): Promise<Result<T, AppError>> => {
    const created = await files.mkdir(dir, { mode: 0o700 });
    if (!created.ok) return created;
    const lock = `${path("config")}.lock`;
    const locked = await acquireLockFile(files, lock, clock);
    if (!locked.ok) return locked;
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
  const resolve = createResolver(nodes);
  return {
    dir,
    path,
    readText,
    write,
    checkOwnership,
    nodes,
    async readKey(file) {
      const text = await readPrivateFile(files, path(file));
      if (!text.ok) return text;
      return ok(text.value === undefined ? undefined : new Secret(cctlStoreFileNames[file], text.value));
    },
    pin: (node, clock) =>
      update(clock, (known) => {
        const nodes = withNodePinned(known, node);
        return { nodes, value: nodes.find(({ address }) => address === node.address)?.name };
      }),
    pinAll: (added, clock) =>
      update(clock, (known) => ({ nodes: added.reduce(withNodePinned, known), value: undefined })),
    async rename(address, name, clock) {
      const updated = await update(clock, (known) => {
        const named = withNodeRenamed(known, address, name);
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
        nodes: withNodeForgotten(known, pinned),
        value: pinned,
      }));
    },
    resolve,
  };
}

/** Reads a key file, or returns undefined if it does not exist. Refuses a file that other users may read. */
export async function readPrivateFile(files: Files, path: string): Promise<Result<string | undefined, AppError>> {
  const stat = await files.stat(path);
  if (!stat.ok) return stat;
  if (stat.value === null) return ok(undefined);
  if ((stat.value.mode & 0o077) !== 0)
    return fail("store", `private key ${path} is accessible to other users`, { hint: `chmod 600 ${path}` });
  return readUserText(files, path);
}

/** Returns a store that reads the node list only once, for a command that looks up many nodes without changing it. */
export function withNodeListReadOnce(store: CctlStore): CctlStore {
  let read: ReturnType<CctlStore["nodes"]> | undefined;
  const nodes: CctlStore["nodes"] = () => (read ??= store.nodes());
  return { ...store, nodes, resolve: createResolver(nodes) };
}

/** Returns a store in which every name and address means this node, for a client to a node that is not saved yet. */
export const withUnsavedNode = (store: CctlStore, node: ResolvedNode): CctlStore => ({
  ...store,
  resolve: async () => ok(node),
});

/** Returns a store that also has these pins at the addresses where it has none, without saving them. */
export function withUnsavedPins(store: CctlStore, pins: readonly PinnedNode[]): CctlStore {
  const nodes: CctlStore["nodes"] = async () => {
    const known = await store.nodes();
    if (!known.ok) return known;
    const saved = new Set(known.value.map(({ address }) => address));
    return ok(pins.filter(({ address }) => !saved.has(address)).reduce(withNodePinned, known.value));
  };
  return { ...store, nodes, resolve: createResolver(nodes) };
}

const createResolver =
  (nodes: CctlStore["nodes"]): CctlStore["resolve"] =>
  async (text) => {
    const known = await nodes();
    return known.ok ? resolveNodeInPins(known.value, text) : known;
  };

/** Returns a store for a cctl that has no store directory. Every read and write fails with the error. */
export function createUnavailableCctlStore(error: AppError): CctlStore {
  const refuse = async (): Promise<Result<never, AppError>> => err(error);
  return {
    dir: "",
    path: (file) => cctlStoreFileNames[file],
    readText: refuse,
    readKey: refuse,
    write: refuse,
    checkOwnership: refuse,
    nodes: refuse,
    pin: refuse,
    pinAll: refuse,
    rename: refuse,
    forget: refuse,
    resolve: refuse,
  };
}

/**
 * Creates a lock file, waiting while another process holds it. A lock is held only to write one small file, so one that
 * is unchanged for ten seconds belongs to a killed cctl and is removed.
 */
export async function acquireLockFile(
  files: Files,
  path: string,
  clock: Pick<Clock, "sleep">,
): Promise<Result<void, AppError>> {
  let lockMtimeMs: number | undefined;
  for (let attempts = 0; ; attempts += 1) {
    const locked = await files.write(path, "", { mode: 0o600, isNew: true });
    if (locked.ok || locked.error.code !== "EEXIST") return locked;
    const lock = await files.stat(path);
    if (!lock.ok) return lock;
    if (lock.value?.mtimeMs !== lockMtimeMs) [lockMtimeMs, attempts] = [lock.value?.mtimeMs, 0];
    const removed = attempts < 100 ? ok(undefined) : await files.remove(path);
    if (!removed.ok) return removed;
    await clock.sleep(100);
  }
}

function parseNodes(text: string, file: string): Result<readonly PinnedNode[], AppError> {
  const damaged = (reason: string): Result<never, AppError> =>
    fail("store", `${file} is invalid: ${reason}`, {
      hint: "repair the file, or move it away and enroll the nodes again",
    });
  const document = parseDocument(text, { strict: true });
  if (document.errors[0] !== undefined) return damaged(document.errors[0].message.split("\n")[0] ?? "not YAML");
  const root: unknown = document.toJS();
  if (root === null) return ok([]);
  const entries: unknown = typeof root === "object" && "nodes" in root ? root.nodes : undefined;
  if (typeof entries !== "object" || entries === null) return damaged("expected a map under 'nodes'");
  const nodes: PinnedNode[] = [];
  for (const [address, entry] of Object.entries(entries) as [string, unknown][]) {
    const fields = typeof entry === "object" && entry !== null ? (entry as Record<string, unknown>) : {};
    const { fingerprint, name } = fields;
    if (typeof fingerprint !== "string" || !/^SHA256:[A-Za-z0-9+/]{43}$/.test(fingerprint)) {
      return damaged(`${address} has no valid fingerprint`);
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
  return `${NODE_LIST_HEADER}\n` + stringify({ nodes: Object.fromEntries(entries) }, { lineWidth: 0 });
}

/** Returns the argument that selects a node in a suggested command. The address is right even if the list is unreadable. */
export async function readNodeSelector(store: CctlStore, pin: Pick<PinnedNode, "name" | "address">): Promise<string> {
  const known = await store.nodes();
  return known.ok ? selectorForNode(known.value, pin) : pin.address;
}
