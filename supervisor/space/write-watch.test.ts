import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import type { ExecResult } from "../../lib/core/ports.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createWriteBufferedState } from "../node/buffered-state.ts";
import { createDiskWriteWatcher } from "./write-watch.ts";

const STATE = "/var/lib/corium";
const VOLUMES = "/var/lib/volumes";
const { document } = parseDocument(
  `role: single\nvolumes: {}\ndisks: [{name: data, device: {serial: S1}, mountPoint: ${VOLUMES}}]\n`,
  { nowMs: 0 },
);
const failure = (reason: string): Partial<ExecResult> => ({ exitCode: 1, stderr: `failed on 'x': ${reason}\n` });

function setUp(mounted = ["/var", STATE, VOLUMES]) {
  const host = fakeHost();
  const faults = new Map<string, Partial<ExecResult> | Promise<Partial<ExecResult>>>();
  for (const name of ["touch", "rmdir", "sync"]) {
    const usual = name === "rmdir" ? failure("No such file or directory") : "";
    host.programs.set(name, ({ argv }) => faults.get(argv.at(-1)?.replace(/\/\..*/, "") ?? "") ?? usual);
  }
  host.put("/proc/self/mountinfo", mounted.map((point) => `1 1 8:1 / ${point} rw - ext4 /dev/sda rw\n`).join(""));
  const emit = (): void => undefined;
  const state = createWriteBufferedState(createInMemoryState(), { clock: host.clock, emit });
  const watcher = createDiskWriteWatcher({ host, state, emit, memoryPath: "/run/w.json", document: () => document });
  const poll = (): Promise<readonly string[]> =>
    watcher.round().then(() => watcher.healthProblems().map(({ cause }) => cause));
  const countCalls = (pattern: RegExp): number => host.calls.filter((call) => pattern.test(call)).length;
  const events = (): readonly string[] => state.events.last().map(({ message }) => message.replace(/[:;].*/, ""));
  return { host, state, faults, watcher, poll, countCalls, events };
}

test("names a filesystem that has turned read-only, until a real write succeeds", async () => {
  const { faults, poll, countCalls, events } = setUp();
  expect(await poll()).toEqual([]);
  faults.set(VOLUMES, failure("Read-only file system"));
  expect(await poll()).toEqual([`${VOLUMES} does not accept writes: read-only file system`]);
  faults.clear();
  expect(await poll()).toEqual([]);
  expect(countCalls(/^exec touch .*volumes$/)).toBe(2);
  expect(events()).toEqual([`${VOLUMES} does not accept writes`, `${VOLUMES} accepts writes again`]);
});

test("writes to the system disk once an hour, and to a data disk once a day", async () => {
  const { host, poll, countCalls } = setUp();
  const countWrites = () => [countCalls(/^exec touch .* \/var$/), countCalls(/^exec touch .*volumes$/)];
  await poll();
  await poll();
  expect(countWrites()).toEqual([1, 1]);
  await host.clock.sleep(3_600_000);
  await poll();
  expect(countWrites()).toEqual([2, 1]);
  await host.clock.sleep(86_400_000);
  await poll();
  expect(countWrites()).toEqual([3, 2]);
});

test("leaves a bare mount point and a full disk to their own checks", async () => {
  const { faults, poll, countCalls } = setUp(["/var", STATE]);
  faults.set("/var", failure("No space left on device"));
  expect(await poll()).toEqual([]);
  expect(countCalls(/^exec .*volumes/)).toBe(0);
});

test("probes the filesystem that really holds k0s's data, although the document does not declare it", async () => {
  const { faults, poll } = setUp(["/", "/var", STATE, "/var/lib/k0s"]);
  for (const point of ["/", "/var/lib/k0s"]) faults.set(point, failure("Read-only file system"));
  expect(await poll()).toEqual(["/var/lib/k0s does not accept writes: read-only file system"]);
});

test("a probe that cannot start neither ends a fault nor passes the check", async () => {
  const { faults, poll, watcher } = setUp(["/var", STATE]);
  faults.set("/var", failure("Input/output error"));
  await poll();
  for (const point of ["/var", STATE]) faults.set(point, { exitCode: null, failure: "spawn" });
  expect(await poll()).toEqual(["/var does not accept writes: input/output error"]);
  expect(watcher.watchedChecks?.()).toEqual([]);
});

test("a hung state partition gets one probe and no database write, and its event follows when it recovers", async () => {
  const { host, state, faults, poll, countCalls, events } = setUp();
  const thawed = Promise.withResolvers<Partial<ExecResult>>();
  faults.set(STATE, thawed.promise);
  await poll();
  expect(await poll()).toEqual([`${STATE} does not accept writes: a write has not finished for over a minute`]);
  expect([countCalls(/^exec .*lib\/corium/), events()]).toEqual([1, []]);
  expect(() => state.meta.set("node-seen", "no")).toThrow("readonly");
  thawed.resolve({});
  while (events().length === 0) await host.clock.sleep(1);
  expect(await poll()).toEqual([]);
  expect(events()).toEqual([`${STATE} does not accept writes`, `${STATE} accepts writes again`]);
});

test("has the journal kept in memory while /var does not accept writes", async () => {
  const { host, faults, poll } = setUp();
  host.programs.set("journalctl", () => "");
  const listCalls = () => host.calls.filter((call) => call.startsWith("exec journalctl"));
  await poll();
  faults.set("/var", failure("Input/output error"));
  await poll();
  await poll();
  expect(listCalls()).toEqual(["exec journalctl --relinquish-var"]);
  faults.clear();
  await poll();
  expect(listCalls().slice(1)).toEqual(["exec journalctl --flush"]);
});
