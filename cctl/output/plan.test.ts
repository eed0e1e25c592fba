import { expect, test } from "bun:test";
import { plainColorizer } from "./printable.ts";
import { formatApplyPlan } from "./plan.ts";

test("shows a changed map or list without values, and a changed scalar with both", () => {
  const fields = [
    { path: "node.sysctls", class: "guarded", old: { "vm.a": "1" }, new: { "vm.a": "2" } },
    { path: "api.enabled", class: "guarded", old: true, new: false },
  ] as const;
  const rest = { files: [], restarted: [], consequences: [], warnings: [] };
  expect(formatApplyPlan({ status: "planned", fields, ...rest }, "n1", plainColorizer)).toContain(
    "  ~ node.sysctls (guarded)\n  ~ api.enabled (guarded) true → false\n",
  );
});
