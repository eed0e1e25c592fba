import { describe, expect, test } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";
import { explainField } from "../explain.ts";
import { buildDocumentJsonSchema } from "../json-schema.ts";

const pool = `zfs: [{name: p, vdevs: [{devices: [${diskByIdPath("a")}]}]}]`;

describe("fields that this release does not implement", () => {
  testRuleCases([
    ["warns about ZFS pools", `role: single\n${pool}\n`, "not-yet zfs"],
    [
      "does not warn about empty or disabled blocks",
      "role: single\nzfs: []\nupgrades: {automatic: none}\nbackup: {enabled: false}\n",
    ],
  ]);

  test.each(["zfs"])("explain and the JSON Schema mark %s as not implemented", (field) => {
    const found = explainField(field);
    const description = "description" in found ? found.description : "";
    expect(description).toContain("Not implemented yet: this release ");
    expect(JSON.stringify(buildDocumentJsonSchema())).toContain(description);
  });
});
