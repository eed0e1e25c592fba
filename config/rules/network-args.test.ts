import { expect, test } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const withArg = (argument: string): string => `role: single\nnode: {kernelArgs: [nosmt, "${argument}"]}`;

testRuleCases([
  ["refuses an ip= that the image cannot parse", withArg("ip=eno1:static"), "value node.kernelArgs[1]"],
  ["warns about bond options", withArg("bond=bond0:eno1:mode=1"), "no-effect node.kernelArgs[1]"],
  ["accepts the removal of the installer's ip=", withArg("-ip")],
]);

test("accepts an unusable argument in the document that a node already runs", () => {
  expect(parseDocument(withArg("ip=eno1:static"), { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).findings).toEqual([]);
});
