import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { WireguardPeerStatus } from "./model.ts";
import { parseWgDump } from "./parse.ts";
import type { WireguardPeerHistory, PeerState } from "./peers.ts";
import { isPeerProblemState, diagnoseWireguardPeer, formatPeerLabel, selectMtuProbeAddress } from "./peers.ts";

const key = "STD2rTn0C9aHb+DNkcYnXFbNPo2gHX9/sCGGnafboTE=";
const now = 1_800_000_000;
const status = (more: Partial<WireguardPeerStatus> = {}): WireguardPeerStatus => ({
  publicKey: key,
  allowedIPs: ["10.10.0.2/32"],
  receivedBytes: 0,
  sentBytes: 0,
  ...more,
});
const at = (ageSeconds: number) => ({ latestHandshake: now - ageSeconds, receivedBytes: 9, sentBytes: 900 });
const evaluate = (seen: WireguardPeerStatus | undefined, history: WireguardPeerHistory = {}, endpoint?: string) =>
  diagnoseWireguardPeer({}, { publicKey: key, ...(endpoint === undefined ? {} : { endpoint }) }, seen, history, now);

describe("diagnosing a peer's state", () => {
  const cases: readonly (readonly [why: string, PeerState, RegExp, ReturnType<typeof evaluate>])[] = [
    ["a recent handshake is up", "up", /^$/, evaluate(status({ endpoint: "192.0.2.1:1", ...at(179) }))],
    [
      "no handshake at all is silent, from a wrong key or a dead peer",
      "silent",
      /no handshake has ever completed with 192\.0\.2\.1:51820: likely a wrong key on either side/,
      evaluate(status({ endpoint: "192.0.2.1:51820", sentBytes: 148 })),
    ],
    [
      "a silent peer whose machine answers ping suggests a wrong key",
      "silent",
      /whose host responds to ping: likely a wrong key/,
      evaluate(status({ endpoint: "192.0.2.1:51820", sentBytes: 148 }), { answersPing: true }),
    ],
    [
      "a peer whose machine does not answer ping is unreachable",
      "unreachable",
      /does not respond to ping either/,
      evaluate(status({ endpoint: "192.0.2.1:51820", sentBytes: 148 }), { answersPing: false }),
    ],
    [
      "a peer whose name does not resolve is unresolved",
      "unresolved",
      /cannot resolve 'hub\.example\.net'/,
      evaluate(status(), {}, "hub.example.net:51820"),
    ],
    ["a peer without an endpoint is waited for", "waiting", /waiting for it to connect/, evaluate(status())],
    [
      "a peer that was never sent anything is idle",
      "idle",
      /no traffic has been sent/,
      evaluate(status({ endpoint: "192.0.2.1:1" })),
    ],
    [
      "received data without a handshake suggests different preshared keys",
      "unfinished",
      /preshared keys differ/,
      evaluate(status({ endpoint: "192.0.2.1:51820", receivedBytes: 444, sentBytes: 276 })),
    ],
    [
      "a peer that stopped responding is stale",
      "stale",
      /no handshake for 10 min although this node is sending to 192\.0\.2\.1:1$/,
      evaluate(status({ endpoint: "192.0.2.1:1", ...at(600) }), { sentAtLoss: 800 }),
    ],
    [
      "an unused tunnel is idle",
      "idle",
      /no traffic is being sent/,
      evaluate(status({ endpoint: "192.0.2.1:1", ...at(600) }), { sentAtLoss: 900 }),
    ],
    [
      "a path with a smaller MTU than the overlay is narrow",
      "narrow",
      /small packets reach the peer, but packets of 1420 bytes do not/,
      evaluate(status({ endpoint: "192.0.2.1:1", ...at(10) }), { takesFullSize: false }),
    ],
    [
      "a peer with this node's own key is missing, and the cause says so",
      "missing",
      /the peer's public key is this node's own key/,
      diagnoseWireguardPeer({ ownKey: key }, { publicKey: key }, undefined, {}, now),
    ],
    [
      "a peer removed from the interface is missing",
      "missing",
      /the peer is not configured on the interface/,
      evaluate(undefined),
    ],
  ];
  for (const [why, state, causePattern, found] of cases) {
    test(why, () => {
      expect(found.state).toBe(state);
      expect(found.cause ?? "").toMatch(causePattern);
    });
  }

  test("a peer that may be quiet needs no attention, but one that should respond does", () => {
    const quiet = new Set<PeerState>(["up", "idle", "waiting", "unknown"]);
    for (const [, state] of cases) expect(isPeerProblemState(state)).toBe(!quiet.has(state));
  });
});

test("a captured peer is up right after its handshake and stale an hour later", () => {
  const [found] = parseWgDump(readFileSync(join(import.meta.dir, "testdata/wg-show-all-dump-up.txt"), "utf8"));
  const [peer] = found?.peers ?? [];
  if (peer?.latestHandshake === undefined) throw new Error("no handshake in the sample");
  expect(diagnoseWireguardPeer({}, { publicKey: key }, peer, {}, peer.latestHandshake + 5).state).toBe("up");
  expect(
    diagnoseWireguardPeer({}, { publicKey: key }, peer, { sentAtLoss: 0 }, peer.latestHandshake + 3600).state,
  ).toBe("stale");
});

test("a full-size probe goes to an address that belongs to this peer alone", () => {
  const overlay = { address: ["10.10.0.1/24", "fd10::1/64"] };
  expect(selectMtuProbeAddress(overlay, { allowedIPs: ["10.244.1.0/24", "192.0.2.7/32", "10.10.0.2/32"] })).toBe(
    "10.10.0.2",
  );
  expect(selectMtuProbeAddress(overlay, { allowedIPs: ["fd10::2/128"] })).toBe("fd10::2");
  expect(selectMtuProbeAddress(overlay, { allowedIPs: ["192.0.2.7/32"] })).toBe("192.0.2.7");
  expect(selectMtuProbeAddress(overlay, { allowedIPs: ["10.10.0.0/24", "0.0.0.0/0"] })).toBeUndefined();
});

test("a peer is labelled with the start of its key and its endpoint", () => {
  expect(formatPeerLabel({ publicKey: key, endpoint: "hub.example.net:51820" })).toBe(
    "STD2rTn0… (hub.example.net:51820)",
  );
  expect(formatPeerLabel({ publicKey: key })).toBe("STD2rTn0…");
});
