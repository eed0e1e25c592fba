import { expect, test } from "bun:test";
import { damagedBundleError } from "../../lib/bundle/parse.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { formatErrorForResponse } from "./problem.ts";

test.each([formatErrorForResponse, formatErrorOnOneLine])(
  "drops the full stop of a tool's output in the middle of a message",
  (format) => {
    const error = damagedBundleError(["veritysetup: Verification of data area failed."]);
    expect(format(error)).toContain("data area failed; download the bundle again");
  },
);
