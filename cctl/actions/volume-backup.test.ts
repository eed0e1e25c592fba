import { afterEach, expect, test } from "bun:test";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode } from "../../test/support/scripted-apply.ts";
import type { ScriptedNode, ScriptedResponse } from "../../test/support/scripted-node.ts";

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(respondToPoll: () => ScriptedResponse) {
  const enrollment = await enrollScriptedNode(({ method }) =>
    method === "POST" ? { status: 202, body: { id: "run1" } } : respondToPoll(),
  );
  node = enrollment.node;
  return enrollment.host;
}

test("prints the warnings of a run, because a volume that has shrunk may have lost its data", async () => {
  const volumes = [{ name: "shop/db", path: "/var/db", warnings: ["it has shrunk from 1.4 GiB to 1.5 KiB"] }];
  const lastBackup = { id: "run1", at: "2026-01-01T00:00:00Z" };
  const host = await enrollNode(() => ({ body: { volumes, lastBackup, isRunning: false } }));
  const { status, out } = await runCctl(host, ["volume", "backup", "node1"]);
  expect([status, out.split("\n").at(-2)]).toEqual([0, "warning: shop/db: it has shrunk from 1.4 GiB to 1.5 KiB"]);
});

test("does not claim that a backup continues on a node that no longer responds", async () => {
  const stop = new AbortController();
  let polls = 0;
  const host = await enrollNode(() => {
    polls += 1;
    if (polls === 3) stop.abort();
    return { body: "", breaksOff: true };
  });
  const { err } = await runCctl(host, ["volume", "backup", "node1"], { signal: stop.signal });
  expect(err).toContain("the volume backup may have been interrupted, because the node does not respond");
});
