import { describe, expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { appError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { NetworkState } from "../machine/facts.ts";
import { probeNetwork } from "./probe-network.ts";

const network: NetworkState = {
  links: [
    {
      name: "eth0",
      mac: "52:54:00:00:00:01",
      mtu: 1500,
      isUp: true,
      hasCarrier: true,
      isLoopback: false,
      addresses: [{ family: 4, address: "10.0.0.2", prefix: 24, scope: "global", isDynamic: false }],
    },
  ],
  routes: [{ family: 4, destination: "default", device: "eth0", metric: 0 }],
};
const haDocument = (overrides: Partial<Document["ha"]> = {}): Document =>
  makeDocument({
    role: "controller",
    cluster: { name: "c", endpoint: "10.0.0.50", subjectAltNames: [] },
    ha: { enabled: true, virtualIP: "10.0.0.50/24", authPass: "x", unicastPeers: [], ...overrides },
  });

/**
 * Creates a fake host on whose network these endpoints respond to HTTPS. If there are any, the virtual IP also responds
 * to ARP and a router sends VRRP.
 */
function hostWithResponders(responding: readonly string[]) {
  return fakeHost({
    programs: {
      arping: () => ({
        exitCode: 1,
        stdout: responding.length === 0 ? "" : "Unicast reply from x [52:54:00:00:00:02] 1ms\n",
      }),
      corium: () => (responding.length === 0 ? "[]" : '[{"from":"10.0.0.3","virtualRouterId":51,"priority":200}]'),
      getent: ({ argv }) => `10.0.0.50       STREAM ${argv[2]}\n10.0.0.50       DGRAM\n`,
    },
    http: async ({ url }) => {
      const target = new URL(url).host;
      if (!responding.includes(target)) return err(appError("refused", "connection refused"));
      // A server with an untrusted certificate still counts as responding.
      return target.endsWith(":9443")
        ? err(appError("tls", "not trusted"))
        : ok({ status: 401, body: new Uint8Array(), url });
    },
  });
}
const probeCalls = (host: ReturnType<typeof hostWithResponders>): string[] =>
  host.calls.filter((call) => !call.startsWith("clock"));

describe("probing before creating a cluster", () => {
  test("probes both ports of the virtual IP and peers, and checks the link with ARP and VRRP", async () => {
    const host = hostWithResponders(["10.0.0.50:6443", "10.0.0.3:9443"]);
    const found = await probeNetwork(host, haDocument({ unicastPeers: ["10.0.0.3"] }), network, true);
    expect(found.responding).toEqual(["10.0.0.50:6443", "10.0.0.3:9443"]);
    expect(found.holders).toEqual(["52:54:00:00:00:02"]);
    expect(found.heard).toMatchObject([{ from: "10.0.0.3", virtualRouterId: 51 }]);
    expect(probeCalls(host)).toContain("exec arping -b -s 10.0.0.2 -c 2 -w 3 -I eth0 10.0.0.50");
    expect(probeCalls(host)).toContain("exec /usr/bin/corium link vrrp eth0 4");
  });

  test("distinguishes a quiet network from a probe that could not run", async () => {
    expect(await probeNetwork(hostWithResponders([]), haDocument(), network, true)).toEqual({
      responding: [],
      holders: [],
      heard: [],
      overlayEndpoints: [],
    });
    const host = fakeHost({ http: async () => err(appError("refused", "no")) });
    expect(await probeNetwork(host, haDocument(), network, true)).toEqual({ responding: [], overlayEndpoints: [] });
  });

  test("probes the link for an IPv6 virtual IP too", async () => {
    const host = hostWithResponders([]);
    host.programs.set("corium", ({ argv }) => (argv[2] === "ask" ? '["52:54:00:00:00:02"]' : "[]"));
    const found = await probeNetwork(host, haDocument({ virtualIP: "fd00::50/64" }), network, true);
    expect(found.holders).toEqual(["52:54:00:00:00:02"]);
    expect(probeCalls(host)).toContain("exec /usr/bin/corium link ask eth0 fd00::50");
  });
});

test("probes nothing if the node joins or has started k0s, because its own cluster would respond", async () => {
  const host = hostWithResponders(["10.0.0.50:6443"]);
  expect(await probeNetwork(host, haDocument(), network, false)).toEqual({ responding: [], overlayEndpoints: [] });
  expect(probeCalls(host)).toEqual([]);
});

test("resolves the names of secret servers only if there is an overlay", async () => {
  const join = { tokenFrom: { url: "https://tokens.example.net/t" } };
  const wg0 = { name: "wg0", address: ["10.9.0.1/24"], nodeAddress: false, generateKey: true, peers: [] };
  const document = makeDocument({ role: "worker", join, wireguard: [wg0] });
  const host = hostWithResponders([]);
  expect((await probeNetwork(host, document, network, false)).secretServers).toEqual([
    { name: "tokens.example.net", addresses: ["10.0.0.50"] },
  ]);
  const hostWithoutOverlay = hostWithResponders([]);
  await probeNetwork(hostWithoutOverlay, makeDocument({ role: "worker", join }), network, false);
  expect(probeCalls(hostWithoutOverlay)).toEqual([]);
});

test("resolves the names of the endpoint and of overlay peers, once each", async () => {
  const host = hostWithResponders([]);
  const peer = { publicKey: "k", allowedIPs: [] };
  const peers = ["hub.example.net:51820", "hub.example.net:51821", "192.0.2.1:51820"].map((endpoint) => ({
    ...peer,
    endpoint,
  }));
  const document = {
    ...haDocument(),
    cluster: { name: "c", endpoint: "k8s.example.net", subjectAltNames: [] },
    wireguard: [{ name: "wg0", address: ["10.9.0.1/24"], nodeAddress: false, generateKey: true, peers }],
  };
  expect(await probeNetwork(host, document, network, false)).toEqual({
    responding: [],
    endpointAddresses: ["10.0.0.50"],
    overlayEndpoints: [{ name: "hub.example.net", addresses: ["10.0.0.50"] }],
  });
});

describe("a second probe", () => {
  const countCaptures = (host: ReturnType<typeof hostWithResponders>): number =>
    host.calls.filter((call) => call.includes("link vrrp")).length;

  test("reuses a silent result for ten seconds, and only for the same virtual IP", async () => {
    const host = hostWithResponders([]);
    const first = await probeNetwork(host, haDocument(), network, true);
    await host.clock.sleep(9_000);
    expect(await probeNetwork(host, haDocument(), network, true)).toEqual(first);
    expect(countCaptures(host)).toBe(1);
    await host.clock.sleep(1_000);
    await probeNetwork(host, haDocument(), network, true);
    await probeNetwork(host, haDocument({ virtualIP: "10.0.0.51/24" }), network, true);
    expect(countCaptures(host)).toBe(3);
  });

  test("runs again if the first found a conflict", async () => {
    const host = hostWithResponders(["10.0.0.50:6443"]);
    await probeNetwork(host, haDocument(), network, true);
    expect((await probeNetwork(host, haDocument(), network, true)).responding).toEqual(["10.0.0.50:6443"]);
    expect(countCaptures(host)).toBe(2);
  });
});
