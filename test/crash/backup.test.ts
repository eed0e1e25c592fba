/** A scheduled backup is cut off at every call of the machine: a good one is always there, and nothing readable stays on the disk. */
import { expect, test } from "bun:test";
import { collect } from "../../lib/archive/stream.ts";
import type { Files } from "../../lib/core/ports.ts";
import { STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { runScheduled } from "../../supervisor/backup/operation.ts";
import { backupNode, CLEAR, DAY_MS } from "../support/fake-backups.ts";
import { openSample, operatorKey } from "../support/sample-backup.ts";
import { type Subject, survey } from "./crash-points.ts";

const ann = await operatorKey();
const FOLDER = "/srv/data/backups";
const DOCUMENT = `role: single\nbackup: {enabled: true, recipients: [${ann.recipient}], path: ${FOLDER}, keep: 1}\n`;
const UNIT = `${import.meta.dir}/../../iso/rootfs/usr/lib/systemd/system/multi-user.target.wants/corium-remove-staging.service`;
const REMOVED_AT_BOOT = /^ExecStart=\/usr\/bin\/rm -rf (.*)$/m.exec(await Bun.file(UNIT).text())?.[1]?.split(" ") ?? [];
const NEVER = new AbortController().signal;

const earlier = backupNode(DOCUMENT);
await runScheduled(earlier.ports, NEVER);
const [OLD = ""] = earlier.host.paths(FOLDER);

/** `isHasty`: the control, whose disk says that it has a file before that is durable. */
function subject(onCall?: () => void, isHasty = false): Subject {
  const { host, ports } = backupNode(DOCUMENT, onCall === undefined ? {} : { onCall });
  host.put(OLD, earlier.host.node(OLD)?.content ?? "");
  host.sync();
  const write: Files["write"] = async (path, content) =>
    ok(host.put(path, typeof content === "string" || content instanceof Uint8Array ? content : await collect(content)));
  const { operations } = ports.state;
  const used = {
    ...ports,
    host: isHasty ? { ...host, files: { ...host.files, write } } : host,
    // This process stands for the dead one too: between runs, what is open was cut off.
    state: { ...ports.state, operations: { ...operations, abandoned: () => [operations.running() ?? []].flat() } },
  };
  const violations: string[] = [];
  const look = (): void => {
    if (host.paths(FOLDER).length === 0) violations.push("no backup is left");
    const readable = host.paths().filter((path) => host.text(path)?.includes(CLEAR));
    violations.push(...readable.filter((path) => !path.endsWith("/secrets/registry")));
  };
  return {
    host,
    async run() {
      host.setNow(host.clock.nowMs() + DAY_MS);
      const ran = await runScheduled(used, NEVER);
      for (const name of host.paths(FOLDER)) {
        const opened = await openSample({ name, bytes: host.node(name)?.content ?? new Uint8Array() }, ann.key);
        if (!opened.ok) violations.push(opened.error.message);
      }
      return ran.ok ? undefined : ran.error.message;
    },
    powerCut() {
      // The worst case: all that k0s staged has reached the disk.
      const staged = host.paths("/var/lib/k0s/").map((path) => [path, host.node(path)?.content ?? ""] as const);
      host.boot();
      for (const [path, content] of staged) host.put(path, content);
      for (const path of REMOVED_AT_BOOT.flatMap((directory) => host.paths(`${directory}/`))) host.drop(path);
      look();
    },
    violations: () => violations,
    state: () =>
      JSON.stringify([host.paths(FOLDER).map((path) => (path === OLD ? "old" : "new")), operations.running()]),
    promises: () => [],
    fingerprint: () => JSON.stringify([host.paths(), operations.running()?.steps]),
  };
}

test("a boot removes every staging directory", () => {
  expect(REMOVED_AT_BOOT).toEqual(STAGING_DIRECTORIES);
});

test("whatever fails and whenever power goes", async () => {
  const { calls, deaths, flaws } = await survey(subject);
  expect(flaws).toEqual([]);
  expect(Math.min(calls, deaths)).toBeGreaterThan(20);
}, 120_000);

test("the control: a backup that is not durable when the old one goes is found", async () => {
  const failure = await survey((onCall) => subject(onCall, true), { isControl: true }).catch(String);
  expect(failure).toContain("no backup is left");
});
