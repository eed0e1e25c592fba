import { expect, test } from "bun:test";
import { changedBundle } from "../../lib/bundle/parse.ts";
import { inOneLine } from "../../lib/core/app-error.ts";
import { sentence } from "./problem.ts";

test.each([sentence, inOneLine])("drops the full stop of a tool's output in the middle of a message", (format) => {
  const error = changedBundle(["veritysetup: Verification of data area failed."]);
  expect(format(error)).toContain("data area failed; fetch the file again");
});
