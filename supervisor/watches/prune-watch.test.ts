import { expect, test } from "bun:test";
import { recordPath } from "../../apply/undo/model.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { memoryState } from "../../state/open.ts";
import { BOUNDS } from "../../state/prune.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { pruneWatcher } from "./prune-watch.ts";

test("old operations go, but not one that a record of undo names, and none while a record can't be read", async () => {
  const [host, state, paths] = [fakeHost(), memoryState(), nodePaths()];
  const [named = "", needless = ""] = Array.from({ length: BOUNDS.operations.newest + 2 }, () => {
    const begun = state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    return begun.ok ? state.operations.end(begun.value.id, { phase: "failed" }, 1).id : "";
  });
  const { round } = pruneWatcher({ host, state, paths, say: () => undefined });
  const kept = async (record: string): Promise<readonly boolean[]> => {
    host.put(recordPath(paths.stateDir, named), record);
    await round();
    return [named, needless].map((id) => state.operations.get(id) !== undefined);
  };
  expect(await kept("{")).toEqual([true, true]);
  expect(await kept(JSON.stringify({ operation: named, files: [] }))).toEqual([true, false]);
});
