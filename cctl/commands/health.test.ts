import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import type { HealthAnswer } from "../../api/wire.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode } from "../../test/support/scripted-apply.ts";
import type { ScriptedNode } from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

test("cctl health reports unhealthy and exits 5 when k0s is down", async () => {
  let body: HealthAnswer = { status: "ok", version: "1.2.3", verdict: "healthy", problems: [] };
  const { host, node: peer } = await enrollScriptedNode(
    () => ({ body }),
    () => ({}),
  );
  node = peer;
  const health = () => runCctl(host, ["health", "node1"]);
  expect(await health()).toMatchObject({ status: 0, out: "ok\n", err: "" });
  expect(peer.requests.at(-1)?.path).toBe("/v1/health?verdict=true");

  const problems = ["k0s: k0scontroller.service is not active"];
  body = { status: "degraded", version: "1.2.3", verdict: "unhealthy", problems };
  expect(await health()).toMatchObject({ status: 5, out: "unhealthy\n", err: `${problems[0]}\n` });

  // Older releases respond without a verdict.
  body = { status: "degraded", version: "1.2.2" };
  expect(await health()).toMatchObject({ status: 5, out: "degraded\n" });
  body = { status: "ok", version: "1.2.2" };
  expect(await health()).toMatchObject({ status: 0, out: "ok\n" });
});
