import { type RuleCase, testRuleCases } from "../../test/support/rule-cases.ts";

const withGroup = (name: string): string => JSON.stringify({ role: "single", node: { lvmVolumeGroups: [name] } });

testRuleCases([
  ["accepts every character that LVM allows in a volume group's name", withGroup("ceph-A1_b.c+d")],
  ...["--partial", "..", "a/b", "a b", "a\nb", "*", "@tag", "a".repeat(128)].map((name): RuleCase => [
    `refuses the volume group ${JSON.stringify(name)}`,
    withGroup(name),
    "value node.lvmVolumeGroups[0]",
  ]),
]);
