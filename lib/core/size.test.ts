import { expect, test } from "bun:test";
import { formatTooLarge } from "./size.ts";

test.each([
  [3 * 2 ** 20, "the file is 3 MiB, larger than the limit of 1 MiB"],
  [2 ** 20 + 1, "the file is 1048577 bytes, larger than the limit of 1 MiB"],
  [undefined, "the file is larger than the limit of 1 MiB"],
])("states the limit, and the size %p if it is known", (sizeBytes, expected) => {
  expect(formatTooLarge("the file", sizeBytes, 2 ** 20)).toBe(expected);
});
