/**
 * Interrupts a scheduled backup at every host call. A valid backup must always exist and no plaintext may remain on
 * disk.
 */
import { expect, test } from "bun:test";
import { collectStream } from "../../lib/archive/stream.ts";
import type { Files } from "../../lib/core/ports.ts";
import { K0S_STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { runScheduledBackup } from "../../supervisor/backup/operation.ts";
import { createBackupTestNode, PLAINTEXT_MARKER, DAY_MS } from "../support/fake-backups.ts";
import { decryptSampleBackup, generateBackupKeyPair } from "../support/sample-backup.ts";
import { type CrashTestSubject, runAtEveryCrashPoint } from "./crash-points.ts";

const ann = await generateBackupKeyPair();
const BACKUP_DIR = "/srv/data/backups";
const DOCUMENT = `role: single\nbackup: {enabled: true, recipients: [${ann.recipient}], path: ${BACKUP_DIR}, keep: 1}\n`;
const UNIT = `${import.meta.dir}/../../iso/rootfs/usr/lib/systemd/system/multi-user.target.wants/corium-remove-staging.service`;
const REMOVED_AT_BOOT = /^ExecStart=\/usr\/bin\/rm -rf (.*)$/m.exec(await Bun.file(UNIT).text())?.[1]?.split(" ") ?? [];
const NEVER = new AbortController().signal;

const earlier = createBackupTestNode(DOCUMENT);
await runScheduledBackup(earlier.ports, NEVER);
const [OLD = ""] = earlier.host.paths(BACKUP_DIR);

/** `skipsSync` is for the negative control, whose disk reports a file as written before it is durable. */
function createSubject(onCall?: () => void, skipsSync = false): CrashTestSubject {
  const { host, ports } = createBackupTestNode(DOCUMENT, onCall === undefined ? {} : { onCall });
  host.put(OLD, earlier.host.node(OLD)?.content ?? "");
  host.sync();
  const write: Files["write"] = async (path, content) =>
    ok(
      host.put(
        path,
        typeof content === "string" || content instanceof Uint8Array ? content : await collectStream(content),
      ),
    );
  const { operations } = ports.state;
  const faultyPorts = {
    ...ports,
    host: skipsSync ? { ...host, files: { ...host.files, write } } : host,
    // This process also plays the dead one, so any operation still open between runs counts as abandoned.
    state: { ...ports.state, operations: { ...operations, abandoned: () => [operations.running() ?? []].flat() } },
  };
  const violations: string[] = [];
  const checkInvariants = (): void => {
    if (host.paths(BACKUP_DIR).length === 0) violations.push("no backup is left");
    const readable = host.paths().filter((path) => host.text(path)?.includes(PLAINTEXT_MARKER));
    violations.push(...readable.filter((path) => !path.endsWith("/secrets/registry")));
  };
  return {
    host,
    async run() {
      host.setNow(host.clock.nowMs() + DAY_MS);
      const result = await runScheduledBackup(faultyPorts, NEVER);
      for (const name of host.paths(BACKUP_DIR)) {
        const opened = await decryptSampleBackup(
          { name, bytes: host.node(name)?.content ?? new Uint8Array() },
          ann.key,
        );
        if (!opened.ok) violations.push(opened.error.message);
      }
      return result.ok ? undefined : result.error.message;
    },
    powerCut() {
      // Simulate the worst case, in which everything k0s staged has reached the disk.
      const staged = host.paths("/var/lib/k0s/").map((path) => [path, host.node(path)?.content ?? ""] as const);
      host.boot();
      for (const [path, content] of staged) host.put(path, content);
      for (const path of REMOVED_AT_BOOT.flatMap((directory) => host.paths(`${directory}/`))) host.drop(path);
      checkInvariants();
    },
    violations: () => violations,
    state: () =>
      JSON.stringify([host.paths(BACKUP_DIR).map((path) => (path === OLD ? "old" : "new")), operations.running()]),
    promises: () => [],
    fingerprint: () => JSON.stringify([host.paths(), operations.running()?.steps]),
  };
}

test("a boot removes every staging directory", () => {
  expect(REMOVED_AT_BOOT).toEqual(K0S_STAGING_DIRECTORIES);
});

test("keeps a valid backup and leaves no plaintext after any failure or power loss", async () => {
  const { calls, deaths, flaws } = await runAtEveryCrashPoint(createSubject);
  expect(flaws).toEqual([]);
  expect(Math.min(calls, deaths)).toBeGreaterThan(20);
}, 120_000);

test("negative control: detects a backup that is not durable when the old one is deleted", async () => {
  const failure = await runAtEveryCrashPoint((onCall) => createSubject(onCall, true), { isControl: true }).catch(
    String,
  );
  expect(failure).toContain("no backup is left");
});
