/** Tests that cctl queries the node for the outcome of an apply whose response was lost. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import type { Operation } from "../../api/records.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import {
  scriptSuccessfulApply,
  type EnrolledScriptedNode,
  enrollScriptedNode,
  sampleApplyOperation,
  listReceivedRequests,
  sampleApplyPlan,
  sampleOperatorRequester,
} from "../../test/support/scripted-apply.ts";
import type { ReceivedRequest, ScriptedResponse, ScriptedNode } from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(respond: (request: ReceivedRequest) => ScriptedResponse): Promise<EnrolledScriptedNode> {
  const enrollment = await enrollScriptedNode(respond);
  node = enrollment.node;
  return enrollment;
}

test("reports success when the response is lost but the operation succeeded", async () => {
  let isApplied = false;
  const { host } = await enrollNode((request) => {
    if (request.path === "/v1/operations")
      return { body: { operations: isApplied ? [sampleApplyOperation("running")] : [] } };
    if (request.path !== "/v1/config") return scriptSuccessfulApply([sampleApplyOperation("succeeded")])(request);
    isApplied = true;
    return { body: "", breaksOff: true };
  });
  const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
  expect(result.err).toBe("cctl: the response was lost, but the operation succeeded\n");
  expect(result.out).toContain("phase      succeeded\n");
  expect(result.status).toBe(0);
});

test("does not mistake another operator's apply for its own after a lost response", async () => {
  let isLost = false;
  let phase: Operation["phase"] = "succeeded";
  const otherOperator = sampleOperatorRequester("SHA256:another");
  const { host, node: peer } = await enrollNode((request) => {
    const theirs = sampleApplyOperation(phase, { id: "theirs", requester: otherOperator });
    if (request.path === "/v1/operations") return { body: { operations: isLost ? [theirs] : [] } };
    if (request.path !== "/v1/config") return scriptSuccessfulApply([theirs])(request);
    isLost = true;
    return { body: "", breaksOff: true };
  });
  const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
  expect([result.status, result.err.includes("disconnected")]).toEqual([3, true]);
  isLost = false;
  phase = "awaiting-confirmation";
  // A pending change may also be the other operator's, so cctl must not offer to confirm it.
  const kept = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--confirm-within", "2m"], {
    answers: ["y", "y"],
  });
  expect(kept.status).toBe(3);
  expect(listReceivedRequests(peer).filter((line) => line.endsWith("/confirm"))).toEqual([]);
});

test("keeps querying for the outcome while the node is temporarily unreachable", async () => {
  let isApplied = false;
  let failuresLeft = 5;
  const { host } = await enrollNode((request) => {
    if (request.path === "/v1/config") {
      isApplied = true;
      return { body: "", breaksOff: true };
    }
    if (isApplied && failuresLeft > 0) {
      failuresLeft -= 1;
      return { body: "", breaksOff: true };
    }
    if (request.path === "/v1/operations")
      return { body: { operations: isApplied ? [sampleApplyOperation("running")] : [] } };
    return scriptSuccessfulApply([sampleApplyOperation("succeeded")])(request);
  });
  const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
  expect([result.status, result.err, failuresLeft]).toEqual([
    0,
    "cctl: the response was lost, but the operation succeeded\n",
    0,
  ]);
});

test("fails when the response is lost and no operation was started", async () => {
  const { host } = await enrollNode((request) =>
    request.path === "/v1/config" ? { body: "", breaksOff: true } : scriptSuccessfulApply([])(request),
  );
  expect((await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"])).status).toBe(3);
});

test("can still confirm a change whose response was lost during the k0s restart", async () => {
  let isChangeApplied = false;
  const { host, node: peer } = await enrollNode((request) => {
    const running = sampleApplyOperation(isChangeApplied ? "awaiting-confirmation" : "running");
    if (request.path === "/v1/operations") return { body: { operations: isChangeApplied ? [running] : [] } };
    if (request.path === "/v1/operations/op1") return { body: running };
    if (request.path.endsWith("/confirm")) return { body: sampleApplyPlan };
    if (request.path !== "/v1/config") return scriptSuccessfulApply([])(request);
    isChangeApplied = true;
    return { body: "", breaksOff: true };
  });
  const argv = ["apply", "node1", "-f", "/n.yaml", "--confirm-within", "2m"];
  expect((await runCctl(host, argv, { answers: ["y", "y"] })).status).toBe(0);
  expect(listReceivedRequests(peer).findLast((line) => line.startsWith("POST"))).toBe(
    "POST /v1/operations/op1/confirm",
  );
});

test("says what a node that has gone does by itself, and gives up with the command that shows the result", async () => {
  let isGone = false;
  const { host } = await enrollNode((request) => {
    isGone ||= request.path === "/v1/config";
    if (!isGone) return scriptSuccessfulApply([])(request);
    void host.clock.sleep(300_000);
    return { body: "", breaksOff: true };
  });
  const { status, err } = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
  expect(status).toBe(3);
  expect(err.match(/lost contact with node1 .*; waiting up to 15 min/g)).toHaveLength(1);
  expect(err).toContain("if it lost power, it rolls back an unfinished or unconfirmed change");
  expect(err).toContain("cctl: the result of the apply operation is unknown");
  expect(err).toContain("hint: check the node's power and network, then see the result with `cctl operations node1`");
});
