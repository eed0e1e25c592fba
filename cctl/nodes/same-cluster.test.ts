import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { requireRecordedTogether } from "./same-cluster.ts";

const node = (name: string, clusterID?: string) => ({
  client: { label: name, pin: { address: `${name}:7443`, fingerprint: `SHA256:${name}` } },
  status: clusterID === undefined ? {} : { clusterID },
});
const recordOf = (...names: string[]): string =>
  JSON.stringify({ machines: Object.fromEntries(names.map((name) => [name, { fingerprint: `SHA256:${name}` }])) });

test.each([
  ["refuses an older node of another record", [node("a", "id"), node("c")], recordOf("c"), "other-cluster"],
  ["refuses if a record is unreadable", [node("a"), node("b")], "{", "store"],
  ["accepts nodes of one record, and one without a record", [node("a"), node("b"), node("d")], recordOf("c"), "ok"],
  ["leaves nodes with cluster IDs to those", [node("a", "id"), node("c", "id")], recordOf("c"), "ok"],
])("%s", async (_, nodes, secondRecord, expected) => {
  const host = fakeHost();
  host.put("/store/clusters/shop.json", recordOf("a", "b"));
  host.put("/store/clusters/shop@2.json", secondRecord);
  const checked = await requireRecordedTogether({ files: host.files, store: { dir: "/store" } }, nodes);
  expect<string>(checked.ok ? "ok" : checked.error.code).toBe(expected);
});
