import { expect, test } from "bun:test";
import { parseManifestObjects, parseBatchLookup, splitIntoQueryBatches } from "./batch.ts";

const emptyResult = { exitCode: 0, stdout: "", stderr: "", truncated: false };

test("splits many or large objects into batches so that no response is truncated", () => {
  const map = (name: string, text = ""): string =>
    JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace: "a" }, data: { text } });
  const many = Array.from({ length: 120 }, (_, index) => map(`c${index}`)).flatMap(parseManifestObjects);
  expect(splitIntoQueryBatches(many).map(({ length }) => length)).toEqual([50, 50, 20]);
  const large = ["a", "b", "c"].flatMap((name) => parseManifestObjects(map(name, "x".repeat(250_000))));
  expect(splitIntoQueryBatches(large).map(({ length }) => length)).toEqual([2, 1]);
  expect(splitIntoQueryBatches([])).toEqual([]);
});

test("a truncated or failed response is inconclusive", () => {
  expect(parseBatchLookup({ ...emptyResult, stdout: '{"kind": "List"', truncated: true })).toBeUndefined();
  expect(
    parseBatchLookup({ ...emptyResult, exitCode: 1, stderr: "The connection to the server was refused\n" }),
  ).toBeUndefined();
  expect(parseBatchLookup({ ...emptyResult, exitCode: null })).toBeUndefined();
  expect(parseBatchLookup(emptyResult)).toEqual({ found: [], unknownKinds: new Set() });
});
