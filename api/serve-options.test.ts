import { expect, test } from "bun:test";
import { forbiddenIn } from "./serve-options.ts";

test("of Bun's variables only the one that chooses its interpreter is taken", () => {
  const refused = { BUN_JSC_useJIT: "0", BUN_JSC_useBaselineJITCodeSharing: "0", BUN_OPTIONS: "" };
  expect(forbiddenIn({ ...refused, BUN_JSC_useBaselineJIT: "0" })).toEqual(Object.keys(refused));
});
