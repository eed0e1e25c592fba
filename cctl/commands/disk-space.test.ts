import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode, listReceivedRequests } from "../../test/support/scripted-apply.ts";
import type { ScriptedNode, ScriptedResponse } from "../../test/support/scripted-node.ts";

setDefaultTimeout(120_000);

let running: ScriptedNode | undefined;
afterEach(() => running?.close());

async function enroll(response: ScriptedResponse) {
  const enrolled = await enrollScriptedNode(
    () => response,
    () => ({}),
  );
  running = enrolled.node;
  return enrolled;
}

test("deletes only after confirmation, and escapes the names of files", async () => {
  const { host, node } = await enroll({
    body: { removed: [{ name: "/srv/\u001b[2J", sizeBytes: 1024 }], problems: [], filesystems: [] },
  });
  const argv = ["disk", "delete", "node1", "/srv/a"];
  const declined = await runCctl(host, argv, { answers: ["n"] });
  expect(declined.err).toContain("would remove /srv/");
  expect(declined.err).not.toContain("\u001b[2J");
  await runCctl(host, [...argv, "--dry-run", "--yes"]);
  expect(listReceivedRequests(node)).not.toContain("POST /v1/space/delete?dryRun=false");
  expect((await runCctl(host, argv, { answers: ["y"] })).status).toBe(0);
  expect(listReceivedRequests(node)).toContain("POST /v1/space/delete?dryRun=false");
});
