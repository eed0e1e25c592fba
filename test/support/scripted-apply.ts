/** A node that responds to an apply from a script, and an operator who is enrolled with it. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { Operation } from "../../api/records.ts";
import { type FakeHost, fakeHost } from "./fake-host.ts";
import { runCctl } from "./run-cctl.ts";
import { type ReceivedRequest, type ScriptedResponse, type ScriptedNode, startScriptedNode } from "./scripted-node.ts";

export interface EnrolledScriptedNode {
  readonly host: FakeHost;
  readonly node: ScriptedNode;
}

/** The certificate fingerprint of the most recently enrolled operator. */
let lastFingerprint = "";

/** Starts a scripted node and enrolls an operator with it. The caller must close the node. */
export async function enrollScriptedNode(
  respond: (request: ReceivedRequest) => ScriptedResponse,
  headers: () => Readonly<Record<string, string>> = () => ({}),
): Promise<EnrolledScriptedNode> {
  const node = await startScriptedNode((request) =>
    request.path === "/v1/health" && request.method === "GET"
      ? { body: { status: "ok" }, headers: headers() }
      : respond(request),
  );
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  lastFingerprint = fingerprintOfPem(host.text("/home/ann/.corium/client.crt") ?? "") ?? "none";
  host.put(
    "/home/ann/.corium/config.yaml",
    `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: node1\n`,
  );
  host.put("/n.yaml", "role: single\n");
  return { host, node };
}

export const sampleOperatorRequester = (fingerprint: string): Operation["requester"] => ({
  kind: "operator",
  name: "ann",
  role: "admin",
  fingerprint,
  address: "192.0.2.1",
});

/** Creates an apply operation that the most recently enrolled operator requested. */
export const sampleApplyOperation = (phase: Operation["phase"], more: Partial<Operation> = {}): Operation => ({
  id: "op1",
  kind: "apply",
  phase,
  steps: [],
  requester: sampleOperatorRequester(lastFingerprint),
  version: "1.0.0",
  createdAtMs: 0,
  ...more,
});

export const sampleApplyPlan: ApplyAnswer = {
  status: "planned",
  fields: [{ path: "addons[metallb]", class: "safe", new: { name: "metallb" } }],
  restarted: ["k0scontroller"],
  files: [{ path: "/etc/k0s/k0s.yaml", diff: "@@ -1 +1 @@\n-a\n+b\n" }],
  consequences: ["pods keep running while k0s restarts"],
  warnings: [],
  etag: '"e1"',
};

/** Scripts a successful apply. `end` lists the updates sent to a client that follows the operation. */
export const scriptSuccessfulApply =
  (end: readonly Operation[]) =>
  ({ path }: ReceivedRequest): ScriptedResponse => {
    if (path === "/v1/config?dryRun=true") return { body: sampleApplyPlan };
    if (path === "/v1/health?verdict=true") return { body: { status: "ok", verdict: "healthy" } };
    if (path === "/v1/operations") return { body: { operations: [] } };
    if (path === "/v1/config") return { body: { ...sampleApplyPlan, status: "reconciled", operation: "op1" } };
    return { body: end.map((line) => `${JSON.stringify(line)}\n`).join("") };
  };

export const listReceivedRequests = ({ requests }: ScriptedNode): string[] =>
  requests.map(({ method, path }) => `${method} ${path}`);
