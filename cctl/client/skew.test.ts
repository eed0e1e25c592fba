import { expect, test } from "bun:test";
import { findVersionSkewError } from "./skew.ts";

test("the skew error names both versions and the cctl version to use", () => {
  expect(findVersionSkewError("1.4.0", "1.6.0")?.message).toBe(
    "version mismatch: this client (1.4.0) is too far from the node's version (1.6.0) to make changes",
  );
  expect(findVersionSkewError("1.4.0", "1.6.0")?.hint).toContain("use a 1.6 client");
});

test.each([
  ["1.4.0", "1.4.9", true],
  ["1.4.0", "1.5.0", true],
  ["1.4.0", "1.3.7", true],
  ["1.4.0", "1.6.0", false],
  ["1.4.0", "2.4.0", false],
  ["0.1.0-dev", "9.0.0", true],
  ["1.4.0", "9.0.0-dev", true],
  ["1.4.0", undefined, true],
  ["1.4.0", "\u001b[2J", true],
] as const)("cctl %s may change a node of version %j: %p", (own, node, isAllowed) => {
  expect(findVersionSkewError(own, node) === undefined).toBe(isAllowed);
});
