/** A fake restic that keeps the files of its snapshots, and a node that uses it. test/volume-backup/ has the real one. */
import { nodePaths } from "../../lib/core/paths.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { createInMemoryState } from "../../state/open.ts";
import { runVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { fakeApi } from "./fake-api.ts";
import { installFakeBackups } from "./fake-backups.ts";
import type { FakeHost, FakeNode, FakeProgram } from "./fake-host.ts";
import { recordBaseline } from "./in-service.ts";
import { generateBackupKeyPair } from "./sample-backup.ts";

export const FAKE_VOLUME = "/var/lib/volumes/pvc-1_shop_db";
export const FAKE_DESTINATION = "/srv/data/volumes/corium";
const { recipient } = await generateBackupKeyPair();

interface StoredSnapshot {
  readonly id: string;
  /** The first ID of a snapshot whose tags have changed. */
  readonly original?: string;
  readonly time: string;
  readonly paths: readonly string[];
  readonly tags: readonly string[];
  readonly files: readonly (readonly [path: string, node: FakeNode])[];
}

interface StoredRepository {
  readonly password: string;
  snapshots: StoredSnapshot[];
}

const listFiles = (host: FakeHost, directory: string): StoredSnapshot["files"] =>
  host.paths(`${directory}/`).map((path) => [path, host.node(path) as FakeNode]);

const sumBytes = (files: StoredSnapshot["files"]): number =>
  files.reduce((sum, [, { content }]) => sum + content.length, 0);

const toListedNode = (path: string, { content, mtimeMs }: FakeNode) => ({
  type: "file",
  path,
  size: content.length,
  mtime: new Date(mtimeMs).toISOString(),
  struct_type: "node",
});

/** `storage` gets the names of a repository's files. `measure` returns the size that a backup reports. */
export function createFakeRestic(storage: Pick<FakeHost, "put" | "drop">, measure = sumBytes) {
  const repositories = new Map<string, StoredRepository>();
  let count = 0;

  function add(location: string, snapshot: Omit<StoredSnapshot, "id">): string {
    const id = (count += 1).toString(16).padStart(8, "0").padEnd(64, "f");
    repositories.getOrInsert(location, { password: "password", snapshots: [] }).snapshots.push({ ...snapshot, id });
    storage.put(`${location}/snapshots/${id}`, "");
    return id;
  }

  const program: FakeProgram = async ({ argv, stdinText: password }, host) => {
    const readFlag = (flag: string) => argv.flatMap((word) => (word.startsWith(flag) ? word.slice(flag.length) : []));
    const [location = ""] = readFlag("--repo=");
    const [command, ...operands] = argv.slice(1).filter((word) => !word.startsWith("-"));
    if (command === "init") {
      repositories.set(location, { password, snapshots: [] });
      storage.put(`${location}/config`, "");
      return "";
    }
    const repository = repositories.get(location);
    if (repository === undefined) return { exitCode: 1, stderr: "Fatal: unable to open config file\n" };
    if (repository.password !== password) return { exitCode: 1, stderr: "Fatal: wrong password or no key found\n" };
    const named = repository.snapshots.filter(({ id }) => operands.some((start) => id.startsWith(start)));
    const forgetNamed = (): void => {
      repository.snapshots = repository.snapshots.filter((each) => !named.includes(each));
      for (const { id } of named) storage.drop(`${location}/snapshots/${id}`);
    };
    switch (command) {
      case "backup": {
        const [files, time] = [listFiles(host, operands[0] ?? ""), new Date(host.clock.nowMs()).toISOString()];
        const id = add(location, { time, paths: operands, tags: readFlag("--tag="), files });
        const totals = { total_files_processed: files.length, total_bytes_processed: measure(files) };
        return JSON.stringify({ message_type: "summary", ...totals, snapshot_id: id });
      }
      case "snapshots": {
        const sorted = repository.snapshots.toSorted((a, b) => a.time.localeCompare(b.time));
        return JSON.stringify(sorted.map((each) => ({ ...each, files: undefined, short_id: each.id.slice(0, 8) })));
      }
      case "tag":
        for (const each of named)
          add(location, { original: each.id, ...each, tags: [...each.tags, ...readFlag("--add=")] });
        forgetNamed();
        return "";
      case "forget":
        forgetNamed();
        return "";
      case "restore": {
        const [[snapshot], [target]] = [named, readFlag("--target=")];
        if (snapshot === undefined) return { exitCode: 1, stderr: `Fatal: invalid id "${operands[0]}"\n` };
        await host.files.mkdir(`${target}${snapshot.paths[0]}`, { mode: 0o755 });
        for (const [path, node] of snapshot.files) host.put(`${target}${path}`, node.content, node);
        return "";
      }
      case "ls":
        return (named[0]?.files ?? []).map((file) => `${JSON.stringify(toListedNode(...file))}\n`).join("");
      case "prune":
      case "check":
        return "";
      default:
        throw new Error(`the fake restic has no command ${command}`);
    }
  };
  return { program, repositories, add };
}

/** Installs the programs with which backups and restores inspect and delete directories. */
export function installFakeFileTools(host: FakeHost): void {
  const { programs, files } = host;
  programs.set("find", ({ argv }) => {
    const [, directory = ""] = argv;
    const found = listFiles(host, directory);
    if (argv.includes("-quit")) return found[0]?.[0] ?? "";
    // The other search is for sparse files, of which there are none.
    if (argv.at(-1) !== "%y %s %T@ %P\\0") return "";
    const describe = ([path, { content, mtimeMs }]: (typeof found)[number]): string =>
      `f ${content.length} ${(mtimeMs / 1000).toFixed(3)}0000000 ${path.slice(directory.length + 1)}\0`;
    return found.map(describe).join("");
  });
  programs.set("du", ({ argv }) => `${sumBytes(listFiles(host, argv.at(-1) ?? ""))}\t.\n`);
  programs.set("rm", ({ argv }) => files.remove(argv.at(-1) ?? "", { recursive: true }).then(() => ""));
  programs.set("rmdir", async ({ argv }) => {
    const names = await files.list(argv.at(-1) ?? "");
    if (names.ok && names.value.length === 0) host.drop(argv.at(-1) ?? "");
    return "";
  });
  programs.set("sync", () => {
    host.sync();
    return "";
  });
}

export async function createFakeResticNode(volumes: object = {}) {
  const state = createInMemoryState();
  const api = await fakeApi({ state, repositories: { openBucket: openS3Bucket } });
  const host = api.fake;
  const { ports } = installFakeBackups(host, state);
  const settings = { path: "/srv/data", consistency: "live", keep: 1, ...volumes };
  const backup = { enabled: true, recipients: [recipient], volumes: settings };
  recordBaseline(state, JSON.stringify({ role: "single", volumes: {}, backup }));
  host.put("/proc/self/mountinfo", "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n");
  host.put(`${FAKE_VOLUME}/rows`, "1");
  const data = { sizeBytes: 1 };
  const { program, repositories, add } = createFakeRestic(host, () => data.sizeBytes);
  installFakeFileTools(host);
  host.programs.set("du", () => `${data.sizeBytes}\t.\n`);
  host.programs.set("restic", program);
  const prefix = `${FAKE_DESTINATION}/restic-`;

  return {
    api,
    host,
    state,
    data,
    listSnapshots: () => [...repositories.values()].flatMap(({ snapshots }) => snapshots),
    passwords: () =>
      Object.fromEntries(
        [...repositories].map(([location, { password }]) => [location.slice(prefix.length), password]),
      ),
    backUp: () =>
      runVolumeTask(
        { ...ports, paths: nodePaths(), signal: new AbortController().signal },
        { task: "backup", id: crypto.randomUUID() },
      ),
    /** Adds a good copy to the repository of another installation with this node's name, and returns its ID. */
    addCopy(suffix: string, tags: readonly string[], info?: object, path = FAKE_VOLUME): string {
      const name = `n1-${suffix.repeat(12)}`;
      host.put(`${FAKE_DESTINATION}/password-${name}.age`, "encrypted");
      if (info !== undefined) host.put(`${FAKE_DESTINATION}/info-${name}.json`, JSON.stringify(info));
      const allTags = [`volume=${path.split("/").at(-1)}`, "good", ...tags];
      return add(prefix + name, { time: "2020-01-01T00:00:00Z", paths: [path], tags: allTags, files: [] });
    },
  };
}
