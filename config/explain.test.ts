import { expect, test } from "bun:test";
import { explainField } from "./explain.ts";

test.each([
  ["role", "0.1"],
  ["install.disk", "0.1"],
  ["install.encrypt", "0.2"],
  ["firewall.allow.port", "0.2"],
  ["machines", "0.2"],
  ["backup.volumes.keep", "0.2"],
  ["backup.volumes.overrides.name", "0.2.1"],
  ["links.disableEEE", "0.2.1"],
])("explains that %s exists since %s", (field, since) => {
  expect(explainField(field)).toMatchObject({ since });
});
