import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const registries = (...passwords: string[]): string =>
  `role: single\nregistries: ${JSON.stringify(passwords.map((password, at) => ({ host: `r${at}.example`, user: "u", password })))}\n`;

describe("secrets", () =>
  testRuleCases([
    ["accepts a password with dollar signs", registries("pa$$word")],
    [
      "warns about a variable in any entry of a list",
      registries("real", "${PASS}"),
      "unfilled-secret registries[1].password",
    ],
    [
      "warns under another code about a variable in a field that is not secret",
      registries("real").replace('"u"', '"${USER}"'),
      "unfilled-value registries[0].user",
    ],
  ]));
