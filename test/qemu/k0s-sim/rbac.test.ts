import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findAuthorizationFailure } from "./api-server.ts";
import { openSimObjectStore } from "./store.ts";

const directory = mkdtempSync(join(tmpdir(), "rbac-"));
const store = openSimObjectStore(join(directory, "db"));
afterAll(() => {
  store.close();
  rmSync(directory, { recursive: true, force: true });
});

const isAllowed = (groups: readonly string[], name: string, method: string, path: string, body = ""): boolean =>
  findAuthorizationFailure(
    store,
    { method, path, query: new URLSearchParams(), body, contentType: "", localAddress: "" },
    { name, groups },
  ) === undefined;

describe("the simulator's API authorizes like the real one", () => {
  const kubelet = ["system:nodes"];
  test("a kubelet can create and update its own Node but not delete it, so a reset worker leaves it behind", () => {
    expect(isAllowed(kubelet, "system:node:w1", "POST", "/api/v1/nodes")).toBe(true);
    expect(isAllowed(kubelet, "system:node:w1", "PATCH", "/api/v1/nodes/w1")).toBe(true);
    expect(isAllowed(kubelet, "system:node:w1", "PATCH", "/api/v1/nodes/w2")).toBe(false);
    expect(isAllowed(kubelet, "system:node:w1", "DELETE", "/api/v1/nodes/w1")).toBe(false);
    expect(isAllowed(["system:masters"], "admin", "DELETE", "/api/v1/nodes/w1")).toBe(true);
  });
  test("a kubelet can change its own labels, but not its taints or the labels that Kubernetes reserves", () => {
    const canPatch = (patch: object): boolean =>
      isAllowed(kubelet, "system:node:w1", "PATCH", "/api/v1/nodes/w1", JSON.stringify(patch));
    expect(canPatch({ metadata: { labels: { pool: "a", "topology.kubernetes.io/zone": null } } })).toBe(true);
    expect(canPatch({ spec: { taints: [] } })).toBe(false);
    expect(canPatch({ metadata: { labels: { "node-restriction.kubernetes.io/a": "b" } } })).toBe(false);
    expect(canPatch({ metadata: { labels: { "node-role.kubernetes.io/control-plane": null } } })).toBe(false);
  });
  test("a bootstrap token can read only certificate signing requests", () => {
    const token = ["system:bootstrappers"];
    const requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests/x";
    expect(isAllowed(token, "system:bootstrap:abcdef", "GET", requests)).toBe(true);
    expect(isAllowed(token, "system:bootstrap:abcdef", "GET", "/api/v1/nodes/w1")).toBe(false);
    expect(isAllowed(token, "system:bootstrap:abcdef", "DELETE", requests)).toBe(false);
  });
});
