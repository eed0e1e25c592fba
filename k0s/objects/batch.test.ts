import { expect, test } from "bun:test";
import { parseManifestObjects, parseKubectlBatch, splitIntoKubectlBatches } from "./batch.ts";

const emptyResult = { exitCode: 0, stdout: "", stderr: "", truncated: false };

test("splits many or large objects into batches so that no response is truncated", () => {
  const map = (name: string, text = ""): string =>
    JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace: "a" }, data: { text } });
  const many = Array.from({ length: 120 }, (_, index) => map(`c${index}`)).flatMap(parseManifestObjects);
  expect(splitIntoKubectlBatches(many).map(({ length }) => length)).toEqual([50, 50, 20]);
  const large = ["a", "b", "c"].flatMap((name) => parseManifestObjects(map(name, "x".repeat(250_000))));
  expect(splitIntoKubectlBatches(large).map(({ length }) => length)).toEqual([2, 1]);
  expect(splitIntoKubectlBatches([])).toEqual([]);
});

test("a truncated or failed response is inconclusive", () => {
  expect(parseKubectlBatch({ ...emptyResult, stdout: '{"kind": "List"', truncated: true })).toBeUndefined();
  expect(
    parseKubectlBatch({ ...emptyResult, exitCode: 1, stderr: "The connection to the server was refused\n" }),
  ).toBeUndefined();
  expect(parseKubectlBatch({ ...emptyResult, exitCode: null })).toBeUndefined();
  expect(parseKubectlBatch(emptyResult)).toEqual({ found: [], unknownKinds: new Set() });
});
