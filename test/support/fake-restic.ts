/** A node with volumes and a fake restic that only lists, adds and deletes snapshots. test/volume-backup/ has the real one. */
import { nodePaths } from "../../lib/core/paths.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { createInMemoryState } from "../../state/open.ts";
import { runVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { fakeApi } from "./fake-api.ts";
import { installFakeBackups } from "./fake-backups.ts";
import { recordBaseline } from "./in-service.ts";
import { generateBackupKeyPair } from "./sample-backup.ts";

export const FAKE_VOLUME = "/var/lib/volumes/pvc-1_shop_db";
export const FAKE_DESTINATION = "/srv/data/volumes/corium";
const { recipient } = await generateBackupKeyPair();

interface StoredSnapshot {
  readonly id: string;
  readonly time: string;
  readonly paths: readonly string[];
  readonly tags: string[];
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
  const repositories = new Map<string, StoredSnapshot[]>();
  const data = { sizeBytes: 1 };
  let count = 0;

  function add(repository: string, path: string, tags: readonly string[], time: string): string {
    const id = (count += 1).toString(16).padStart(8, "0").padEnd(64, "f");
    repositories.getOrInsert(repository, []).push({ id, time, paths: [path], tags: [...tags] });
    host.put(`${FAKE_DESTINATION}/restic-${repository}/snapshots/${id}`, "");
    return id;
  }
  host.programs.set("find", ({ argv }) => (argv.includes("-quit") ? "rows" : ""));
  host.programs.set("du", () => `${data.sizeBytes}\t.\n`);
  host.programs.set("restic", ({ argv }) => {
    const readFlag = (flag: string) => argv.flatMap((word) => (word.startsWith(flag) ? word.slice(flag.length) : []));
    const [name = ""] = readFlag(`--repo=${FAKE_DESTINATION}/restic-`);
    const [snapshots, last = ""] = [repositories.get(name) ?? [], argv.at(-1)];
    const command = argv.slice(1).find((word) => !word.startsWith("-"));
    if (command === "init") host.put(`${FAKE_DESTINATION}/restic-${name}/config`, "");
    if (command === "tag") snapshots.find(({ id }) => id === last)?.tags.push(...readFlag("--add="));
    if (command === "forget")
      repositories.set(
        name,
        snapshots.filter(({ id }) => !argv.includes(id)),
      );
    if (command !== "backup") return JSON.stringify(snapshots);
    const id = add(name, last, readFlag("--tag="), new Date(host.clock.nowMs()).toISOString());
    return JSON.stringify({ snapshot_id: id, total_files_processed: 1, total_bytes_processed: data.sizeBytes });
  });

  return {
    api,
    host,
    state,
    data,
    listSnapshots: () => [...repositories.values()].flat(),
    passwords: () => Object.fromEntries(repositories.keys().map((name) => [name, "password"])),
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
      return add(name, path, [`volume=${path.split("/").at(-1)}`, "good", ...tags], "2020-01-01T00:00:00Z");
    },
  };
}
