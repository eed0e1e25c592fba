/** A bootstrapped node for testing the apply gate: a real database, and an in-memory host with a fake k0s. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import { isOperationFinished, type Operation } from "../../api/records.ts";
import { createStateStore, openState, type NodeStateStore } from "../../state/open.ts";
import { copyDatabase, writeEmptyDatabase } from "./copied-database.ts";
import { fakeHost, type FakeHost } from "./fake-host.ts";
import { type FakeK0s, fakeK0s } from "./fake-k0s.ts";
import { recordBaseline } from "./in-service.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

const directories: string[] = [];

/** Removes the temporary directories of all test nodes. Call it in `afterEach`. */
export function cleanUpApplyTestNodes(): void {
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true });
}

/** Returns the path and, for a file in /etc, its persistent copy on the state partition. */
const withPersistentCopy = (path: string): readonly string[] =>
  path.startsWith("/etc/") ? [path, `/var/lib/corium${path}`] : [path];

export interface ApplyTestNode {
  readonly fake: FakeHost;
  readonly dependencies: ApplyDependencies;
  /**
   * Reopens the state as a new process would, so unfinished operations count as abandoned. Pass `bootId` to simulate a
   * reboot.
   */
  reopen(bootId?: string): ApplyDependencies;
  state(): NodeStateStore;
}

/**
 * Creates a node that runs the `before` document. `isInMemory` uses an in-memory database that is never closed, for
 * tests that reopen it a thousand times.
 */
export function createApplyTestNode(
  before: string,
  k0s: FakeK0s = fakeK0s({ slowness: 0 }),
  { isInMemory = false }: { readonly isInMemory?: boolean } = {},
): ApplyTestNode {
  const directory = mkdtempSync(join(tmpdir(), "corium-apply-"));
  directories.push(directory);
  const paths = { database: join(directory, "corium.db"), marker: join(directory, "marker") };
  const memory = isInMemory ? createStateStore(copyDatabase()) : undefined;
  if (!isInMemory) writeEmptyDatabase(paths.database);
  const open = (): NodeStateStore => {
    if (memory !== undefined) return memory;
    const state = openState(paths);
    if (!state.ok) throw new Error(state.error.message);
    return state.value;
  };
  let state = open();
  const fake = fakeHost({ programs: { k0s: k0s.program } });
  const { document } = parseDocument(before, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error("not valid");
  const rendered: Record<string, string> = {};
  for (const file of renderNodeConfig({ document, hostname: "n1", machineId: "m", addresses: {} }).files) {
    rendered[file.path] = sha256Of(file.content);
    for (const path of withPersistentCopy(file.path)) fake.put(path, file.content, { mode: file.mode });
  }
  for (const path of withPersistentCopy("/etc/corium/config.yaml")) fake.put(path, before, { mode: 0o600 });
  fake.unitTable.set("k0scontroller.service", {
    activeState: "active",
    subState: "running",
    loadState: "loaded",
    isEnabled: true,
    restarts: 0,
    result: "success",
    mainPid: 9,
    journal: [],
  });
  fake.sync();
  recordBaseline(state, before, { rendered, atMs: fake.clock.nowMs() });
  state.meta.set("in-service-at-ms", "1");
  writeFileSync(paths.marker, "");
  const createDependencies = (): ApplyDependencies => ({
    host: fake,
    paths: { stateDir: "/var/lib/corium", config: "/etc/corium/config.yaml" },
    state,
    version: "1",
    parse: (text, nowMs) => parseDocument(text, { nowMs, inherited: state.baseline.inherited() }),
  });
  return {
    fake,
    dependencies: createDependencies(),
    state: () => state,
    reopen: (bootId) => {
      if (!isInMemory) state.close();
      const opened = open();
      // This process started the operations, but on a real node their owner would be gone.
      const alive = new Set<string>();
      const { operations } = opened;
      const abandoned = (): readonly Operation[] =>
        operations.list().filter(({ id, phase }) => !isOperationFinished(phase) && !alive.has(id));
      const adopt = (id: string, atMs: number): void => {
        alive.add(id);
        operations.adopt(id, atMs);
      };
      state = { ...opened, operations: { ...operations, abandoned, adopt }, bootId: bootId ?? opened.bootId };
      return createDependencies();
    },
  };
}
