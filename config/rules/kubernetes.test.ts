import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

describe("kubernetes.version", () => {
  testRuleCases(
    [
      ["accepts a listed version", "role: single\nkubernetes: {version: v1.36.3+k0s.1}\n"],
      [
        "warns about an unlisted version",
        "role: single\nkubernetes: {version: v1.36.3+k0s.2}\n",
        "unlisted-version kubernetes.version",
      ],
      [
        "does not also report a malformed version as unlisted",
        "role: single\nkubernetes: {version: v1.36}\n",
        "value kubernetes.version",
      ],
    ],
    { k0sVersions: ["v1.36.3+k0s.1"] },
  );
  testRuleCases([
    ["does not warn if the version list is unknown", "role: single\nkubernetes: {version: v1.36.3+k0s.2}\n"],
  ]);
});
