import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { timeInterleaved, median } from "./model.ts";
import { buildBenchmarkDocument } from "./validate.ts";

test("the benchmark document has 200 lines and is valid", () => {
  const text = buildBenchmarkDocument();
  expect(text.split("\n")).toHaveLength(201);
  expect(parseDocument(text, { nowMs: 0 }).findings).toEqual([]);
});

test("timed tasks are interleaved, and median returns the middle value", () => {
  const order: string[] = [];
  const times = timeInterleaved(2, [() => void order.push("a"), () => void order.push("b")]);
  expect([order.join(""), times.map(({ length }) => length)]).toEqual(["abab", [2, 2]]);
  expect(median([9, 1, 5])).toBe(5);
});
