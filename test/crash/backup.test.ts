/** A scheduled backup is cut off at every call of the machine: a good one is always there, and nothing readable is ever durable. */
import { expect, test } from "bun:test";
import { openBackup } from "../../backup/archive.ts";
import { ok } from "../../kit/result.ts";
import { runScheduled } from "../../supervisor/backup/operation.ts";
import { backupNode, CLEAR, DAY_MS } from "../support/fake-backups.ts";
import { operatorKey } from "../support/sample-backup.ts";
import { type Subject, survey } from "./crash-points.ts";

const ann = await operatorKey();
const FOLDER = "/srv/data/backups";
const DOCUMENT = `role: single\nbackup: {enabled: true, recipients: [${ann.recipient}], path: ${FOLDER}, keep: 1}\n`;
const NEVER = new AbortController().signal;

const earlier = backupNode(DOCUMENT);
await runScheduled(earlier.ports, NEVER);
const [OLD = ""] = earlier.host.paths(FOLDER);

/** `isHasty`: the control, whose disk says that it has a file before that is durable. */
function subject(onCall?: () => void, isHasty = false): Subject {
  const { host, ports } = backupNode(DOCUMENT, onCall === undefined ? {} : { onCall });
  host.put(OLD, earlier.host.node(OLD)?.content ?? "");
  host.sync();
  const write = async (path: string, content: string | Uint8Array) => ok(host.put(path, content));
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
        const opened = await openBackup({ name, bytes: host.node(name)?.content ?? new Uint8Array() }, ann.key);
        if (!opened.ok) violations.push(opened.error.message);
      }
      return ran.ok ? undefined : ran.error.message;
    },
    powerCut() {
      host.boot();
      look();
    },
    violations: () => violations,
    state: () =>
      JSON.stringify([host.paths(FOLDER).map((path) => (path === OLD ? "old" : "new")), operations.running()]),
    promises: () => [],
    fingerprint: () => JSON.stringify([host.paths(), operations.running()?.steps]),
  };
}

test("whatever fails and whenever power goes", async () => {
  const { calls, deaths, flaws } = await survey(subject);
  expect(flaws).toEqual([]);
  expect(Math.min(calls, deaths)).toBeGreaterThan(20);
}, 120_000);

test("the control: a backup that is not durable when the old one goes is found", async () => {
  const failure = await survey((onCall) => subject(onCall, true), { isControl: true }).catch(String);
  expect(failure).toContain("no backup is left");
});
