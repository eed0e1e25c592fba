import { expect, test } from "bun:test";
import {
  type RestorePreferences,
  qualifyConflict,
  resolveConflict,
  selectMachinePreferences,
} from "../../api/restore-conflict.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { checkPreferredSubjects } from "./prefer-subjects.ts";

const CONFLICT = { subject: "shop/db", sides: ["disk", "backup"].map((id) => ({ id, description: "" })) };

function check(preferences: RestorePreferences, mayBeUsedElsewhere = true): readonly string[] | string {
  const conflict = qualifyConflict("w1", resolveConflict(CONFLICT, selectMachinePreferences("w1", preferences)));
  const checked = checkPreferredSubjects(preferences, [conflict], ["w1:shop/photos"], { mayBeUsedElsewhere });
  return checked.ok ? checked.value : formatError(checked.error);
}

test.each(["shop/db", "w1:shop/db", "W1:shop/db", "shop/photos", "w1:*"])("accepts the subject %s", (subject) => {
  expect(check({ "*": "backup", [subject]: "disk" })).toEqual([]);
});

test.each(["shop/dbb", "db", "w2:shop/db"])("refuses %s=disk if a general choice would replace the disk", (subject) => {
  expect(check({ "*": "backup", [subject]: "disk" })).toContain("backup would be chosen for w1:shop/db");
});

test.each<RestorePreferences>([{}, { "*": "disk" }, { "shop/db": "backup" }])(
  "refuses a misspelled subject beside %j",
  (others) => {
    expect(check({ ...others, "w1:shop/bd": "disk" })).toMatch(/matches nothing[^]*did you mean w1:shop\/db\?/);
    expect(check({ ...others, "shop/bd": "disk" })).toMatch(/matches nothing[^]*did you mean shop\/db\?/);
  },
);

test("only warns about another subject if an earlier run may have used it", () => {
  const preferences = { "*": "backup", "addons.web": "file" };
  expect(check(preferences)).toEqual([expect.stringContaining("addons.web=file")]);
  expect(check(preferences, false)).toContain("correct it");
});
