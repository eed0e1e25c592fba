import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

describe("role", () =>
  testRuleCases([
    ["is optional while the API is enabled", "node: {name: a}\n"],
    ["is required when the API is disabled", "api: {enabled: false}\n", "missing role"],
    ["does not also report an invalid role as missing", "role: boss\napi: {enabled: false}\n", "value role"],
    ["rules that depend on the role don't run without one", "addons: [{name: a, chart: oci://r.example/a}]\n"],
  ]));
