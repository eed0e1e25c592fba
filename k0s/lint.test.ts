/** What is said of a k0s.patch before k0s reads it. */
import { describe, expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderK0s } from "./render.ts";

describe("what is said of a patch is what k0s does with it", () => {
  const said = (patch: Record<string, unknown>): readonly string[] =>
    renderK0s({ document: makeDocument({ role: "controller", k0s: { patch } }), addresses: {} }).findings.map(
      ({ path, message, hint }) => `${path}: ${message}${hint === undefined ? "" : `; ${hint}`}`,
    );

  test("an empty spec, which takes away all that the document says, was said to be refused: k0s takes it", () => {
    const emptied = "is empty: k0s takes its own defaults, and nothing that the document says of it";
    const cure = "give it a value, or take the key out";
    expect(said({ spec: null })).toEqual([`k0s.patch.spec: ${emptied}; ${cure}`]);
    expect(said({ spec: { api: { address: null } } })).toEqual([`k0s.patch.spec.api.address: ${emptied}; ${cure}`]);
    const repositories = [{ name: "a", url: null }];
    expect(said({ spec: { extensions: { helm: { repositories } } } })).toEqual([
      "k0s.patch.spec.extensions.helm.repositories[0].url: is missing: k0s will refuse it",
    ]);
  });

  test("another kind, and what a k0s.yaml of years ago holds, was said to be refused", () => {
    expect(said({ kind: "Cluster" })).toEqual(['k0s.patch.kind: wanted "ClusterConfig": k0s does not look at it']);
    expect(said({ spec: { podSecurityPolicy: { defaultPolicy: "00-k0s-privileged" } } })).toEqual([
      'k0s.patch.spec.podSecurityPolicy: unknown key "podSecurityPolicy": k0s drops it without a word',
    ]);
    expect(said({ spec: { telemetry: { interval: "10m" } } })[0]).toEndWith("k0s will refuse it");
  });

  test("a range of services larger than /108, and an address that is none, were refused by k0s alone", () => {
    const dualStack = (length: number) => ({
      spec: {
        network: {
          calico: { mode: "bird" },
          dualStack: { enabled: true, IPv6podCIDR: "fd00::/108", IPv6serviceCIDR: `fd01::/${length}` },
        },
      },
    });
    expect(said(dualStack(107))[0]).toContain(
      "IPv6serviceCIDR: is not in the form k0s wants: k0s will refuse it; a range of /108",
    );
    expect([108, 112, 120].flatMap((length) => said(dualStack(length)))).toEqual([]);
    expect(said({ spec: { api: { address: "10.0.0.300" } } })).toHaveLength(1);
    expect(said({ spec: { api: { address: "10.0.0.255" } } })).toEqual([]);
  });
});

describe("a port that the patch moves", () => {
  const said = (spec: object): readonly string[] =>
    renderK0s({ document: makeDocument({ k0s: { patch: { spec } } }), addresses: {} })
      .findings.filter(({ code }) => code === "port-taken")
      .map(({ path, message }) => `${path.replace("k0s.patch.spec.", "")}: ${message}`);
  const balancer = (envoyProxy?: object) => ({ network: { nodeLocalLoadBalancing: { enabled: true, envoyProxy } } });

  test("an API server on 7443 took the node's own API away, and nobody was told; so did each other part of k0s", () => {
    const theirs = "would listen on 7443, where the API of the node is";
    for (const [section, key, what] of [
      ["api", "port", "the API server"],
      ["api", "k0sApiPort", "the API that controllers join by"],
      ["konnectivity", "agentPort", "konnectivity"],
      ["konnectivity", "adminPort", "the administration of konnectivity"],
    ] as const) {
      expect(said({ [section]: { [key]: 7443 } })).toEqual([`${section}.${key}: ${what} ${theirs}`]);
      expect(said({ [section]: { [key]: 7444 } })).toEqual([]);
    }
    const path = "network.nodeLocalLoadBalancing";
    expect(said(balancer())).toEqual([`${path}: node-local load balancing ${theirs}`]);
    expect(said(balancer({ apiServerBindPort: 7450, konnectivityServerBindPort: 7443 }))).toEqual([
      `${path}.envoyProxy.konnectivityServerBindPort: node-local load balancing of konnectivity ${theirs}`,
    ]);
  });

  test("two parts of k0s on one port: the one that was moved is named; a node's proxy may have a controller's port", () => {
    expect(said({ api: { port: 9443 } })).toEqual([
      "api.port: the API that controllers join by would listen on 9443, where the API server is",
    ]);
    expect(said(balancer({ apiServerBindPort: 7132 }))).toHaveLength(1);
    expect(said(balancer({ apiServerBindPort: 6443 }))).toEqual([]);
  });
});

test("a patch turned keepalived off under ha, and nobody had the address that every kubeconfig leads to", () => {
  const ha = { enabled: true, virtualIP: "192.0.2.9/24", authPass: "x" };
  const said = (controlPlaneLoadBalancing: object): readonly string[] => {
    const k0s = { patch: { spec: { network: { controlPlaneLoadBalancing } } } };
    return renderK0s({ document: makeDocument({ role: "controller", ha, k0s }), addresses: {} }).findings.map(
      ({ code, path }) => `${code} ${path}`,
    );
  };
  expect(said({ enabled: false })).toEqual(["no-balancer k0s.patch.spec.network.controlPlaneLoadBalancing"]);
  expect(said({ enabled: true })).toEqual([]);
});
