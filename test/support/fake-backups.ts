/** What a backup needs of a fake machine: k0s's unit and its folder in memory, tar, disks with room, systemd's calendar. */
import { realBucket } from "../../host/s3.ts";
import { BACKUP_FOLDER, BACKUP_MOUNT, BACKUP_UNIT } from "../../k0s/backup.ts";
import { fail } from "../../kit/app-error.ts";
import { nodePaths } from "../../kit/paths.ts";
import { ok } from "../../kit/result.ts";
import { memoryState, type State } from "../../state/open.ts";
import type { BackupPorts } from "../../supervisor/backup/model.ts";
import { type FakeHost, fakeHost, type FakeHostOptions, type FakeUnit } from "./fake-host.ts";
import { fakeK0s } from "./fake-k0s.ts";
import { recordBaseline } from "./in-service.ts";

export const DAY_MS = 86_400_000;
const GIB = 1024 ** 3;
/** In all that must never be readable. */
export const CLEAR = "in-the-clear";

export interface FakeBackups {
  readonly host: FakeHost;
  readonly ports: BackupPorts;
  /** Free bytes by mount point; each filesystem has 1 GiB. */
  readonly free: Map<string, number>;
  /** What k0s's archive is: the names of its members, one a line, and then anything. */
  archive: string;
  /** What k0s says instead. */
  refusal: string | undefined;
}

const UNIT: FakeUnit = {
  activeState: "inactive",
  subState: "dead",
  loadState: "loaded",
  isEnabled: false,
  restarts: 0,
  result: "success",
  mainPid: 0,
  journal: [],
};

export function fitBackups(host: FakeHost, state: State): FakeBackups {
  const snapshotTo = (path: string): void => host.put(path, `database ${CLEAR}`);
  const fake: FakeBackups = {
    host,
    ports: { host, state: { ...state, snapshotTo }, paths: nodePaths(), version: "0.1.0", openBucket: realBucket },
    free: new Map([
      ["/", 0],
      ["/var", GIB],
      ["/var/lib/corium", GIB],
      ["/srv/data", GIB],
    ]),
    archive: `kine-state-backup.db\nk0s.yaml\npki/ca.crt\npki/ca.key\n${CLEAR}\n`,
    refusal: undefined,
  };
  host.put("/var/lib/k0s/pki/ca.crt", "the cluster's authority\n");
  const unit: FakeUnit = {
    ...UNIT,
    onStart() {
      unit.journal.push(`Starting ${BACKUP_UNIT}...`);
      if (fake.refusal === undefined) host.put(`${BACKUP_FOLDER}/k0s_backup_1.tar.gz`, fake.archive);
      else unit.journal.push(`Error: ${fake.refusal}`);
      return fake.refusal === undefined ? ok(undefined) : fail("systemd", "systemctl start failed");
    },
  };
  host.unitTable.set(BACKUP_UNIT, unit);
  host.unitTable.set(BACKUP_MOUNT, {
    ...UNIT,
    onStop() {
      if (unit.activeState === "active") unit.activeState = "inactive";
      for (const path of host.paths(BACKUP_FOLDER)) host.drop(path);
    },
  });
  host.programs.set("tar", ({ argv }) => host.text(argv[2] ?? "") ?? { exitCode: 2 });
  host.programs.set("findmnt", () =>
    JSON.stringify({ filesystems: [...fake.free].map(([target, avail]) => ({ target, size: GIB, avail })) }),
  );
  // Every schedule is `daily` here.
  host.programs.set("systemd-analyze", ({ argv }) => {
    const baseMs = Number(argv[2]?.split("@")[1]) * 1000;
    const day = new Date(baseMs + DAY_MS).toISOString().slice(0, 10);
    return `Normalized form: *-*-* 00:00:00\n    Next elapse: Mon ${day} 00:00:00 UTC\n`;
  });
  host.sync();
  return fake;
}

/** A node `n1` in service with this document, and a secret. */
export function backupNode(document: string, options: FakeHostOptions = {}): FakeBackups {
  const host = fakeHost({
    programs: { k0s: fakeK0s({ slowness: 0 }).program },
    units: { "k0scontroller.service": { activeState: "active", isEnabled: true } },
    ...options,
  });
  host.put("/var/lib/corium/etc/corium/secrets/registry", `secret ${CLEAR}`, { mode: 0o600 });
  const state = memoryState();
  recordBaseline(state, document, { atMs: host.clock.nowMs(), addresses: { apiAddress: "192.0.2.11" } });
  return fitBackups(host, state);
}
