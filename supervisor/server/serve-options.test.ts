import { expect, test } from "bun:test";
import { DAEMON_ENVIRONMENT } from "../../lib/core/daemon-environment.ts";
import { findForbiddenEnvVariables } from "./serve-options.ts";

test("allows only the Bun variables that select the interpreter and size the heap", () => {
  const refused = { BUN_JSC_useJIT: "0", BUN_JSC_useBaselineJITCodeSharing: "0", BUN_OPTIONS: "" };
  expect(findForbiddenEnvVariables({ ...refused, ...DAEMON_ENVIRONMENT, BUN_JSC_useBaselineJIT: "0" })).toEqual(
    Object.keys(refused),
  );
});
