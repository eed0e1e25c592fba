/** Equips a fake host for backups with the k0s backup unit, filesystems with free space, and systemd's calendar. */
import { gzipSync } from "node:zlib";
import { packTar } from "../../lib/archive/tar.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { K0S_BACKUP_UNIT, K0S_BACKUP_ARCHIVE_NAME, K0S_BACKUP_STAGING_LINK } from "../../k0s/backup.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { createStateStore, type NodeStateStore } from "../../state/open.ts";
import type { BackupDependencies } from "../../supervisor/backup/model.ts";
import { copyDatabase } from "./copied-database.ts";
import { type FakeHost, fakeHost, type FakeHostOptions, type FakeUnit } from "./fake-host.ts";
import { fakeK0s, k0sError } from "./fake-k0s.ts";
import { recordBaseline } from "./in-service.ts";

export const DAY_MS = 86_400_000;
const GIB = 1024 ** 3;
/** A marker in all backup content, so that tests can check that it never appears unencrypted. */
export const PLAINTEXT_MARKER = "in-the-clear";

export interface FakeBackups {
  readonly host: FakeHost;
  readonly ports: BackupDependencies;
  /** Free bytes by mount point; each filesystem has 1 GiB. */
  readonly free: Map<string, number>;
  /** The files in k0s's archive, by name. */
  readonly members: Map<string, string | Uint8Array>;
  /** If set, k0s fails with this error instead of writing an archive. */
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

/**
 * Builds the archive that the fake k0s writes. It is not compressed, so a test can search it for `PLAINTEXT_MARKER` and
 * control its size.
 */
export const buildFakeK0sArchive = ({ members }: FakeBackups): Uint8Array =>
  gzipSync(
    packTar(
      [...members].map(([name, content]) => ({ name, mode: 0o600, content: Buffer.from(content) })),
      0,
    ),
    { level: 0 },
  );

export function installFakeBackups(host: FakeHost, state: NodeStateStore): FakeBackups {
  const snapshotTo = (path: string): void => host.put(path, `database ${PLAINTEXT_MARKER}`);
  const fake: FakeBackups = {
    host,
    ports: { host, state: { ...state, snapshotTo }, paths: nodePaths(), version: "0.3.0", openBucket: openS3Bucket },
    free: new Map([
      ["/", 0],
      ["/var", GIB],
      ["/var/lib/corium", GIB],
      ["/srv/data", GIB],
    ]),
    members: new Map(
      ["kine-state-backup.db", "k0s.yaml", "pki/ca.crt", "pki/ca.key"].map((name) => [name, PLAINTEXT_MARKER]),
    ),
    refusal: undefined,
  };
  host.put("/var/lib/k0s/pki/ca.crt", "the cluster's authority\n");
  let activeState = UNIT.activeState;
  const unit: FakeUnit = {
    ...UNIT,
    // A oneshot unit is inactive again once it has run.
    get activeState() {
      return activeState;
    },
    set activeState(next) {
      activeState = next === "active" ? "inactive" : next;
    },
    onStart() {
      unit.journal.push(`Starting ${K0S_BACKUP_UNIT}...`);
      const output = `${host.node(K0S_BACKUP_STAGING_LINK)?.target}/${K0S_BACKUP_ARCHIVE_NAME}`;
      if (fake.refusal === undefined) host.put(output, buildFakeK0sArchive(fake));
      else unit.journal.push(`Error: ${fake.refusal}`);
      return fake.refusal === undefined ? ok(undefined) : fail("systemd", "systemctl start failed");
    },
  };
  host.unitTable.set(K0S_BACKUP_UNIT, unit);
  host.programs.set("findmnt", () =>
    JSON.stringify({ filesystems: [...fake.free].map(([target, avail]) => ({ target, size: GIB, avail })) }),
  );
  // The fake treats every schedule as `daily`.
  host.programs.set("systemd-analyze", ({ argv }) => {
    const baseMs = Number(argv[2]?.split("@")[1]) * 1000;
    const day = new Date(baseMs + DAY_MS).toISOString().slice(0, 10);
    return `Normalized form: *-*-* 00:00:00\n    Next elapse: Mon ${day} 00:00:00 UTC\n`;
  });
  host.sync();
  return fake;
}

/** Creates a bootstrapped fake node `n1` with this document and one secret, ready for backups. */
export function createBackupTestNode(document: string, options: FakeHostOptions = {}): FakeBackups {
  // A backup must succeed without the list of nodes.
  const k0s = fakeK0s({ slowness: 0, on: { "kubectl get nodes": k0sError("connection refused") } });
  const host = fakeHost({
    programs: { k0s: k0s.program },
    units: { "k0scontroller.service": { activeState: "active", isEnabled: true } },
    ...options,
  });
  host.put("/var/lib/corium/etc/corium/secrets/registry", `secret ${PLAINTEXT_MARKER}`, { mode: 0o600 });
  const state = createStateStore(copyDatabase());
  recordBaseline(state, document, { atMs: host.clock.nowMs(), addresses: { apiAddress: "192.0.2.11" } });
  return installFakeBackups(host, state);
}
