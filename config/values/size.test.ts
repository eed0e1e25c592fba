import { expect, test } from "bun:test";
import { parseDocument } from "../load.ts";
import { parseSize } from "./size.ts";

const parse = (text: string) => parseDocument(`role: single\n${text}\n`, { nowMs: 0 });

test.each([
  ["500M", 500e6],
  ["500MB", 500e6],
  ["1.5Gi", 1.5 * 2 ** 30],
  ["1.5 GiB", 1.5 * 2 ** 30],
  ["2k", 2000],
  ["2Ki", 2048],
  ["1.92T", 1.92e12],
])("%s is %d bytes", (text, bytes) => expect(parseSize(text)).toBe(bytes));

// In Kubernetes, `500m` is half a byte.
test.each(["500", "500m", "1gb", "1ki", "1,5Gi", "-1Gi", "Gi"])("%s is not a size", (text) =>
  expect(parseSize(text)).toBeUndefined(),
);

test.each([
  ["1.5Gi", "1536Mi"],
  ["500M", "477Mi"],
  ["0.1Gi", "103Mi"],
  ["1024Mi", "1Gi"],
  ["2GiB", "2Gi"],
])("memory and journal sizes read %s as %s", (size, normalized) => {
  const { document } = parse(
    `node: {kubelet: {reserved: {memory: ${size}}, eviction: {memory: ${size}}}}\nlogs: {maxSize: ${size}}`,
  );
  expect(document?.node.kubelet).toEqual({
    reserved: { memory: normalized },
    eviction: { memory: normalized },
    seccompDefault: true,
  });
  expect(document?.logs?.maxSize).toBe(normalized);
});

test("a size below the minimum is not rounded up into the range", () => {
  expect(parse("logs: {maxSize: 63.5Mi}").findings).toMatchObject([{ code: "value", path: "logs.maxSize" }]);
});

test("a disk selector is the same with and without the B", () => {
  const { document } = parse("install: {disk: {minSize: 500M, maxSize: 1.5Gi}}");
  expect(document).toBeDefined();
  expect(document).toEqual(parse("install: {disk: {minSize: 500MB, maxSize: 1.5GiB}}").document);
});
