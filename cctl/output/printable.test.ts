import { expect, test } from "bun:test";
import {
  escapeControlCharsInJson,
  formatShortDuration,
  escapeControlChars,
  escapeControlCharsDeep,
  formatAlignedTable,
} from "./printable.ts";

test("escapes control characters so that a node cannot control the operator's terminal", () => {
  expect(escapeControlChars("a\u001b]0;owned\u0007b")).toBe("a\\x1b]0;owned\\x07b");
  expect(escapeControlChars("one\ntwo\r\t")).toBe("one\\ntwo\\r\\t");
  expect(escapeControlChars("one\ntwo\r", "line-feeds")).toBe("one\ntwo\\r");
  expect(escapeControlChars("\u009b31m right\u202eleft")).toBe("\\x9b31m right\\u202eleft");
  expect(escapeControlChars("Zürich 東京")).toBe("Zürich 東京");
  expect(escapeControlCharsDeep({ "k\u0007": ["\u001b[2J", 1, null] })).toEqual({ "k\\x07": ["\\x1b[2J", 1, null] });
});

test("columns line up whatever the cells hold", () => {
  const rows = formatAlignedTable(
    ["NAME", "X"],
    [
      ["東京", "1"],
      ["ab\u001b", "2"],
    ],
  ).split("\n");
  expect(rows).toEqual(["NAME    X", "東京    1", "ab\\x1b  2", ""]);
});

test("formats durations compactly", () => {
  expect([5, 65, 7265, 90_000].map(formatShortDuration)).toEqual(["5s", "1m5s", "2h1m", "1d1h"]);
});

test("JSON output escapes terminal control characters and keeps its value", () => {
  const value = { name: "a\u009b2J\u202eb\u007f", text: "x\ny" };
  const shown = escapeControlCharsInJson(JSON.stringify(value));
  expect(shown).not.toMatch(/[\u007f-\u009f\u202e]/);
  expect(JSON.parse(shown)).toEqual(value);
  expect(escapeControlCharsInJson("no json \u001b]0;x\u0007")).toBe("no json \\u001b]0;x\\u0007");
});
