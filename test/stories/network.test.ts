/** Tests `cctl status --network` and the web UI's sections with the real client and API. */
import { expect, test } from "bun:test";
import type { NetworkAnswer } from "../../api/network.ts";
import { buildInterfaceSections } from "../../cctl/ui/views/network.ts";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../support/fake-host.ts";
import { fakeNetwork } from "../support/fake-network.ts";
import { runCctl } from "../support/run-cctl.ts";
import { startStoryNode } from "./story-node.ts";

test("cctl and the web UI show the same facts", async () => {
  const node = await startStoryNode();
  const operator = fakeHost({ nowMs: Date.now() });
  const cctl = async (...argv: string[]) => (await runCctl(operator, ["--yes", ...argv])).out;
  await cctl("pki", "init");
  await cctl("enroll", node.address, "--code", node.code(), "--fingerprint", node.fingerprint, "--name", "n1");
  fakeNetwork(node.machine).unplugged = ["eno2"];
  const text = await cctl("status", "n1", "--network");
  const json = await cctl("status", "n1", "--network", "--output", "json");
  await node.close();
  const sections = JSON.stringify(buildInterfaceSections(ok(JSON.parse(json) as NetworkAnswer)));
  for (const shown of [text, sections])
    expect(shown).toMatch(/52:54:00:00:00:01.*192.0.2.50\/24 \(dynamic\).*no carrier.*192.0.2.1 responds on eno1/s);
});
