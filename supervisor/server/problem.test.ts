import { expect, test } from "bun:test";
import { changedBundle } from "../../lib/bundle/parse.ts";
import { inOneLine } from "../../lib/core/app-error.ts";
import { sentence } from "./problem.ts";

test.each([sentence, inOneLine])("a tool's full stop stood in the middle of a message", (inWords) => {
  const error = changedBundle(["veritysetup: Verification of data area failed."]);
  expect(inWords(error)).toContain("data area failed; fetch the file again");
});
