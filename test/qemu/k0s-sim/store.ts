/** Stores the cluster's objects in SQLite, at the path where etcd or kine would keep their data. */
import { Database } from "bun:sqlite";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import {
  listResourceTypes,
  FOREGROUND_DELETION_FINALIZER,
  formatQualifiedResourceName,
  findResourceTypeOfObject,
  type SimKubeObject,
  type KubeResourceType,
} from "./resources.ts";

export interface SimObjectStore {
  resources(): readonly KubeResourceType[];
  get(resource: KubeResourceType, namespace: string | undefined, name: string): SimKubeObject | undefined;
  list(resource: KubeResourceType, namespace?: string): readonly SimKubeObject[];
  all(): readonly SimKubeObject[];
  /** Creates or replaces an object, keeping its UID and creation time. Throws if the kind is unknown. */
  put(object: SimKubeObject): SimKubeObject;
  /**
   * Deletes an object. One with finalizers is only marked as being deleted. Foreground deletion adds the garbage
   * collector's finalizer (garbage.ts).
   */
  remove(object: SimKubeObject, how?: { readonly isForeground?: boolean }): void;
  /** Returns a counter that grows with each change, so the store with the higher revision is newer. */
  revision(): number;
  dump(): readonly SimKubeObject[];
  load(objects: readonly SimKubeObject[], revision: number): void;
  close(): void;
}

/** The path of each datastore, relative to the data directory. */
export const SIM_DATASTORE_PATHS = { etcd: "etcd/member/snap/db", kine: "db/state.db" } as const;

/** Leaves SQLite's -wal and -shm files behind, as kine does when it exits. */
export function leaveStaleWalFiles(path: string): void {
  for (const suffix of ["-wal", "-shm"]) writeFileSync(`${path}${suffix}`, "");
}

/**
 * Simulates the corruption that another database's WAL file causes. The simulator writes a marker file, so that the
 * failure is deterministic.
 */
export const markDatastoreCorrupt = (path: string): void => writeFileSync(`${path}.malformed`, "");
export const isDatastoreMarkedCorrupt = (path: string): boolean => existsSync(`${path}.malformed`);

export function openSimObjectStore(path: string): SimObjectStore {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  // A working etcd member has this directory.
  if (path.endsWith(SIM_DATASTORE_PATHS.etcd))
    mkdirSync(`${dirname(dirname(path))}/wal`, { recursive: true, mode: 0o700 });
  const db = new Database(path);
  db.run("PRAGMA journal_mode = WAL");
  db.run("PRAGMA synchronous = FULL");
  db.run("CREATE TABLE IF NOT EXISTS objects (key TEXT PRIMARY KEY, object TEXT NOT NULL)");
  db.run("CREATE TABLE IF NOT EXISTS revision (value INTEGER NOT NULL)");
  db.run("INSERT INTO revision SELECT 1 WHERE NOT EXISTS (SELECT * FROM revision)");
  // As in kine, moving this row to a higher ID raises the revision.
  db.run(`CREATE TABLE IF NOT EXISTS kine (id INTEGER, name TEXT, prev_revision INTEGER);
    INSERT INTO kine SELECT 1, 'compact_rev_key', 0 WHERE NOT EXISTS (SELECT * FROM kine);
    CREATE TRIGGER IF NOT EXISTS raise_revision AFTER UPDATE ON kine BEGIN UPDATE revision SET value = NEW.id; END`);

  const keyOf = (resource: KubeResourceType, namespace: string | undefined, name: string): string =>
    `${formatQualifiedResourceName(resource)}|${resource.isNamespaced ? (namespace ?? "default") : ""}|${name}`;
  const query = (where: string, ...values: readonly string[]): readonly SimKubeObject[] =>
    db
      .query<{ object: string }, string[]>(`SELECT object FROM objects ${where} ORDER BY key`)
      .all(...values)
      .map((row) => JSON.parse(row.object) as SimKubeObject);
  const crds = "customresourcedefinitions.apiextensions.k8s.io||";
  const resources = (): readonly KubeResourceType[] =>
    listResourceTypes(query("WHERE key >= ? AND key < ?", crds, `${crds}~`));
  const revision = (): number => db.query<{ value: number }, []>("SELECT value FROM revision").get()?.value ?? 0;
  const bump = (): void => {
    db.run("UPDATE revision SET value = value + 1");
  };
  const find = (object: SimKubeObject): KubeResourceType => {
    const resource = findResourceTypeOfObject(resources(), object);
    if (resource === undefined)
      throw new Error(`no matches for kind "${object.kind}" in version "${object.apiVersion}"`);
    return resource;
  };
  const get: SimObjectStore["get"] = (resource, namespace, name) =>
    query("WHERE key = ?", keyOf(resource, namespace, name))[0];
  const write = (resource: KubeResourceType, object: SimKubeObject): void => {
    const key = keyOf(resource, object.metadata.namespace, object.metadata.name);
    db.run("INSERT OR REPLACE INTO objects VALUES (?, ?)", [key, JSON.stringify(object)]);
    bump();
  };
  const drop = (resource: KubeResourceType, object: SimKubeObject): void => {
    db.run("DELETE FROM objects WHERE key = ?", [keyOf(resource, object.metadata.namespace, object.metadata.name)]);
    bump();
  };
  /** Deleting a namespace also deletes the objects in it. */
  const dropWithContents = (resource: KubeResourceType, object: SimKubeObject): void => {
    drop(resource, object);
    if (resource.kind !== "Namespace") return;
    for (const inside of query("WHERE key LIKE ?", `%|${object.metadata.name}|%`)) drop(find(inside), inside);
  };
  return {
    resources,
    get,
    list: (resource, namespace) => {
      const prefix = `${formatQualifiedResourceName(resource)}|${namespace === undefined || !resource.isNamespaced ? "" : `${namespace}|`}`;
      return query("WHERE key >= ? AND key < ?", prefix, `${prefix}~`);
    },
    all: () => query(""),
    put: (object) => {
      const resource = find(object);
      const old = get(resource, object.metadata.namespace, object.metadata.name);
      // The generation counts changes to the spec, not to the status.
      const generation = old?.metadata.generation ?? 1;
      const isChanged = old !== undefined && !Bun.deepEquals(old["spec"], object["spec"]);
      const metadata = {
        ...object.metadata,
        ...(object["spec"] === undefined ? {} : { generation: isChanged ? generation + 1 : generation }),
        uid: old?.metadata.uid ?? crypto.randomUUID(),
        creationTimestamp: old?.metadata.creationTimestamp ?? new Date().toISOString().replace(/\.\d+/, ""),
        resourceVersion: String(revision() + 1),
        ...(resource.isNamespaced ? { namespace: object.metadata.namespace ?? "default" } : {}),
      };
      const stored = { ...object, metadata };
      // An object that is being deleted is removed once its last finalizer is gone.
      if (metadata.deletionTimestamp !== undefined && (metadata.finalizers ?? []).length === 0)
        dropWithContents(resource, stored);
      else write(resource, stored);
      return stored;
    },
    remove: (object, { isForeground = false } = {}) => {
      const resource = find(object);
      const old = get(resource, object.metadata.namespace, object.metadata.name);
      if (old === undefined) return;
      const finalizers = [...(old.metadata.finalizers ?? []), ...(isForeground ? [FOREGROUND_DELETION_FINALIZER] : [])];
      if (finalizers.length === 0) {
        dropWithContents(resource, old);
      } else if (old.metadata.deletionTimestamp === undefined) {
        const deletionTimestamp = new Date().toISOString().replace(/\.\d+/, "");
        const { generation } = old.metadata;
        const marked = generation === undefined ? {} : { generation: generation + 1 };
        write(resource, { ...old, metadata: { ...old.metadata, ...marked, finalizers, deletionTimestamp } });
      }
    },
    revision,
    dump: () => query(""),
    load: (objects, at) => {
      db.transaction(() => {
        db.run("DELETE FROM objects");
        // CRDs are loaded first, because they define the kinds of other objects.
        const order = (object: SimKubeObject): number => (object.kind === "CustomResourceDefinition" ? 0 : 1);
        for (const object of objects.toSorted((a, b) => order(a) - order(b))) write(find(object), object);
        db.run("UPDATE revision SET value = ?", [at]);
      })();
    },
    close: () => {
      db.close();
    },
  };
}
