import { expect, test } from "bun:test";
import { join } from "node:path";
import { findDocumentFieldPatterns } from "../config/schema/table.ts";
import { repositoryRoot } from "./support/guides.ts";

test("the SOPS guide's rule encrypts every hidden field and the keys that hold anchors, but no names", async () => {
  const guide = await Bun.file(join(repositoryRoot, "docs/guides/git-and-sops.md")).text();
  const rule = new RegExp(/encrypted_regex: \(\?i\)(.*)/.exec(guide)?.[1] ?? "", "i");
  const readable = ["machines[].name", "machines[].address"];
  const fields = [...findDocumentFieldPatterns(({ hidden }) => hidden !== undefined), "x-login", ...readable];
  expect(fields.filter((field) => !field.split(/[.[\]]+/).some((key) => rule.test(key)))).toEqual(readable);
});
