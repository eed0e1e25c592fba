// budget: 5400 s
/** Tests changing the site-specific fields on one node in service, with the real kernel, networkd and systemd. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { getTestImage } from "./harness/image.ts";
import { waitForK0s } from "./harness/k0s-after-boot.ts";
import { type SingleVmNode, openSingleVmNode } from "./harness/one-node.ts";
import * as grow from "./site/grow.ts";
import * as host from "./site/host.ts";
import * as images from "./site/images.ts";
import * as links from "./site/links.ts";
import * as move from "./site/move.ts";
import * as outbound from "./site/outbound.ts";

setDefaultTimeout(1_800_000);

interface CaseModule {
  readonly CASES: Record<string, (node: SingleVmNode) => Promise<void>>;
  readonly KEPT?: { readonly yaml: string; readonly expectIn: (node: SingleVmNode) => Promise<void> };
}

const BARE = "role: single\nnode: { name: node1 }\napi: { enabled: true }\n";
/** Added storage cannot be removed again, so those cases come last. */
const CASE_MODULES: readonly CaseModule[] = [links, outbound, host, images, move, grow];
const kept = CASE_MODULES.flatMap((subject) => subject.KEPT ?? []);

const node = await openSingleVmNode(await getTestImage(), { name: "site", ...links.MACHINE, ...grow.MACHINE });
afterAll(() => node.close());

test("the first boot applies the site settings", async () => {
  await node.switchOn(BARE + kept.map(({ yaml }) => yaml).join(""));
  for (const each of kept) await each.expectIn(node);
});

test("the site settings survive a power loss, and can be removed", async () => {
  await node.shell.must("journalctl --sync", 60_000);
  await node.cut();
  await node.switchOn();
  await waitForK0s(node);
  for (const each of kept) await each.expectIn(node);
  const flags = ["--file", node.file("bare.yaml", BARE), "--yes", "--confirm-within", "1h"];
  await node.operator.must(["apply", "node1", ...flags], 600_000);
  if ((await node.operations()).some(({ endedAtMs }) => endedAtMs === undefined))
    await node.operator.must(["confirm", "node1"], 600_000);
  expect(await node.operator.must(["diff", "node1", "--output", "json"], 600_000)).toContain("in-sync");
});

for (const [name, runCase] of CASE_MODULES.flatMap(({ CASES }) => Object.entries(CASES)))
  test(name, () => runCase(node));
