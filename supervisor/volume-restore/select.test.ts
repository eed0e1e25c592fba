import { expect, test } from "bun:test";
import type { BackupManifest } from "../../lib/archive/model.ts";
import { SAMPLE_BACKUP_FACTS } from "../../test/support/sample-backup.ts";
import { selectRestoreScope } from "../../api/restore-scope.ts";
import { listDoubtsAboutCopy, listGenerations } from "./select.ts";

const MANIFEST: BackupManifest = {
  ...SAMPLE_BACKUP_FACTS,
  format: 1,
  digests: {},
  hostname: "N1",
  nodes: ["n1", "n2"],
  predecessors: ["n0", "n2"],
  volumes: ["n1", "n2"].map((node) => ({ node, path: `/of-${node}` })),
};

test.each([
  ["a machine with a new name succeeds the backup's", "n3", undefined, ["n3", "n1", "n0"], ["/of-n1"]],
  ["a machine with another member's name gets that member's volumes", "n2", undefined, ["n2"], ["/of-n2"]],
  ["a controller that joined later takes nobody's volumes", "n3", [], ["n3"], []],
  ["a successor in service keeps its predecessor's volumes", "n3", ["n1"], ["n3", "n1", "n0"], ["/of-n1"]],
])("%s", (_, hostname, predecessors, nodes, volumes) => {
  expect(selectRestoreScope(MANIFEST, hostname, predecessors)).toMatchObject({ nodes, volumes });
});

test("a machine that copied only a named directory is a predecessor only in a single-node cluster", () => {
  const copy = { id: "1", at: "", name: "/srv/a", path: "/srv/a", repository: "", sizeBytes: 1, clusterId: "1" };
  const list = (role: BackupManifest["role"]): readonly string[] =>
    listGenerations(selectRestoreScope({ ...MANIFEST, role }, "n3", undefined), [
      { ...copy, node: "n9", consistency: "live" },
    ]);
  expect(list("single")).toContain("n9");
  expect(list("controller+worker")).not.toContain("n9");
});

test("warns about a predecessor's larger copy, which a replacement that was never restored would hide", () => {
  const target = { name: "/srv/a", path: "/srv/a" };
  const old = {
    ...target,
    id: "aa",
    at: "1",
    node: "n1",
    repository: "n1-1",
    sizeBytes: 9,
    consistency: "live",
  } as const;
  const findDoubt = (sizeBytes: number) => {
    const snapshot = { ...old, id: "bb", at: "2", repository: "n1-2", sizeBytes };
    return listDoubtsAboutCopy({ ...target, action: "restore", snapshot }, [snapshot, old]);
  };
  expect([findDoubt(1), findDoubt(8)]).toEqual([[expect.stringContaining("larger copy (snapshot aa")], []]);
});
