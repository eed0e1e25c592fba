/** Tests the warnings about a k0s.patch that are reported before k0s reads it. */
import { describe, expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderK0sConfig } from "./render.ts";

describe("warnings about a patch match what k0s does with it", () => {
  const warningsFor = (patch: Record<string, unknown>): readonly string[] =>
    renderK0sConfig({ document: makeDocument({ role: "controller", k0s: { patch } }), addresses: {} }).findings.map(
      ({ path, message, hint }) => `${path}: ${message}${hint === undefined ? "" : `; ${hint}`}`,
    );

  test("an empty value is reported as resetting k0s's defaults, unless it is required", () => {
    const emptied = "is empty: k0s uses its own defaults and ignores the document's settings for it";
    const expectedHint = "set a value, or remove the key";
    expect(warningsFor({ spec: null })).toEqual([`k0s.patch.spec: ${emptied}; ${expectedHint}`]);
    expect(warningsFor({ spec: { api: { address: null } } })).toEqual([
      `k0s.patch.spec.api.address: ${emptied}; ${expectedHint}`,
    ]);
    const repositories = [{ name: "a", url: null }];
    expect(warningsFor({ spec: { extensions: { helm: { repositories } } } })).toEqual([
      "k0s.patch.spec.extensions.helm.repositories[0].url: is missing: k0s will refuse it",
    ]);
  });

  test("a wrong kind and obsolete keys are reported as ignored or refused, as k0s treats them", () => {
    expect(warningsFor({ kind: "Cluster" })).toEqual(['k0s.patch.kind: expected "ClusterConfig": k0s ignores it']);
    expect(warningsFor({ spec: { podSecurityPolicy: { defaultPolicy: "00-k0s-privileged" } } })).toEqual([
      'k0s.patch.spec.podSecurityPolicy: unknown key "podSecurityPolicy": k0s silently ignores it',
    ]);
    expect(warningsFor({ spec: { telemetry: { interval: "10m" } } })[0]).toEndWith("k0s will refuse it");
  });

  test("warns about a service range larger than /108 and an invalid address", () => {
    const dualStack = (length: number) => ({
      spec: {
        network: {
          calico: { mode: "bird" },
          dualStack: { enabled: true, IPv6podCIDR: "fd00::/108", IPv6serviceCIDR: `fd01::/${length}` },
        },
      },
    });
    expect(warningsFor(dualStack(107))[0]).toContain(
      "IPv6serviceCIDR: has an invalid format: k0s will refuse it; a range of /108",
    );
    expect([108, 112, 120].flatMap((length) => warningsFor(dualStack(length)))).toEqual([]);
    expect(warningsFor({ spec: { api: { address: "10.0.0.300" } } })).toHaveLength(1);
    expect(warningsFor({ spec: { api: { address: "10.0.0.255" } } })).toEqual([]);
  });
});

describe("a port that the patch changes", () => {
  const warningsFor = (spec: object): readonly string[] =>
    renderK0sConfig({ document: makeDocument({ k0s: { patch: { spec } } }), addresses: {} })
      .findings.filter(({ code }) => code === "port-taken")
      .map(({ path, message }) => `${path.replace("k0s.patch.spec.", "")}: ${message}`);
  const balancer = (envoyProxy?: object) => ({ network: { nodeLocalLoadBalancing: { enabled: true, envoyProxy } } });

  test("is reported if any k0s component would take Corium's API port 7443", () => {
    const collision = "would listen on port 7443, which is already used by the node's Corium API";
    for (const [section, key, what] of [
      ["api", "port", "the API server"],
      ["api", "k0sApiPort", "the controller join API"],
      ["konnectivity", "agentPort", "konnectivity"],
      ["konnectivity", "adminPort", "the konnectivity admin server"],
    ] as const) {
      expect(warningsFor({ [section]: { [key]: 7443 } })).toEqual([`${section}.${key}: ${what} ${collision}`]);
      expect(warningsFor({ [section]: { [key]: 7444 } })).toEqual([]);
    }
    const path = "network.nodeLocalLoadBalancing";
    expect(warningsFor(balancer())).toEqual([`${path}: node-local load balancing ${collision}`]);
    expect(warningsFor(balancer({ apiServerBindPort: 7450, konnectivityServerBindPort: 7443 }))).toEqual([
      `${path}.envoyProxy.konnectivityServerBindPort: node-local load balancing of konnectivity ${collision}`,
    ]);
  });

  test("is reported if two components collide, but a node's proxy may reuse a controller's port", () => {
    expect(warningsFor({ api: { port: 9443 } })).toEqual([
      "api.port: the controller join API would listen on port 9443, which is already used by the API server",
    ]);
    expect(warningsFor(balancer({ apiServerBindPort: 7132 }))).toHaveLength(1);
    expect(warningsFor(balancer({ apiServerBindPort: 6443 }))).toEqual([]);
  });
});

test("warns when a patch turns off keepalived while ha is enabled", () => {
  const ha = { enabled: true, virtualIP: "192.0.2.9/24", authPass: "x" };
  const warningsFor = (controlPlaneLoadBalancing: object): readonly string[] => {
    const k0s = { patch: { spec: { network: { controlPlaneLoadBalancing } } } };
    return renderK0sConfig({ document: makeDocument({ role: "controller", ha, k0s }), addresses: {} }).findings.map(
      ({ code, path }) => `${code} ${path}`,
    );
  };
  expect(warningsFor({ enabled: false })).toEqual(["no-balancer k0s.patch.spec.network.controlPlaneLoadBalancing"]);
  expect(warningsFor({ enabled: true })).toEqual([]);
});
