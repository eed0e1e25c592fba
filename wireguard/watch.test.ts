import { describe, expect, test } from "bun:test";
import type { WireguardPeerStatus } from "./model.ts";
import type { OverlayWatchState, WireguardPingRequest, WatchedOverlay } from "./watch.ts";
import { evaluateOverlayPoll, hasUnansweredTraffic, pingArgv, withWireguardProbeResult } from "./watch.ts";

const key = "STD2rTn0C9aHb+DNkcYnXFbNPo2gHX9/sCGGnafboTE=";
const start = 1_800_000_000;
const spec: WatchedOverlay = {
  name: "wg0",
  address: ["10.10.0.1/24"],
  peers: [{ publicKey: key, endpoint: "192.0.2.1:51820", allowedIPs: ["10.10.0.2/32"] }],
};

interface Observation {
  readonly atSeconds: number;
  /** The time of the last handshake. Absent if there never was one. */
  readonly heardAt?: number;
  readonly sent?: number;
}

/** Runs the watch over a series of observations. `answer` supplies the result of each probe. */
function runWatch(
  observations: readonly Observation[],
  answer: (probe: WireguardPingRequest) => boolean | undefined = () => undefined,
  specs: readonly WatchedOverlay[] = [spec],
) {
  let memory: OverlayWatchState = [];
  const events: string[] = [];
  const probes: string[] = [];
  for (const { atSeconds, heardAt, sent = 148 } of observations) {
    const peer: WireguardPeerStatus = {
      publicKey: key,
      endpoint: "192.0.2.1:51820",
      allowedIPs: ["10.10.0.2/32"],
      ...(heardAt === undefined ? {} : { latestHandshake: start + heardAt }),
      receivedBytes: heardAt === undefined ? 0 : 92,
      sentBytes: sent,
    };
    const update = evaluateOverlayPoll(memory, specs, [{ name: "wg0", peers: [peer] }], start + atSeconds);
    memory = update.memory;
    events.push(...update.events.map(({ severity, message }) => `${atSeconds} ${severity}: ${message}`));
    for (const probe of update.probes) {
      probes.push(`${atSeconds} ${probe.kind} ${probe.target} ${probe.bytes}`);
      memory = withWireguardProbeResult(memory, probe, answer(probe), start + atSeconds);
    }
  }
  return { memory, events, probes };
}

describe("peer events", () => {
  test("a connected peer is reported at once and a silent one on the second poll, each only once", () => {
    const { events } = runWatch([
      { atSeconds: 0 },
      { atSeconds: 30 },
      { atSeconds: 60 },
      { atSeconds: 90, heardAt: 85 },
      { atSeconds: 120, heardAt: 85 },
    ]);
    expect(events).toEqual([
      "30 warning: overlay wg0: peer STD2rTn0… (192.0.2.1:51820): no handshake has ever completed with 192.0.2.1:51820: likely a wrong key on either side, a wrong port, or a firewall dropping the packets",
      "90 info: overlay wg0: peer STD2rTn0… (192.0.2.1:51820) is connected",
    ]);
  });

  test("a peer that dies is reported with its ping result, and again when it returns", () => {
    const { events, probes } = runWatch(
      [
        { atSeconds: 0, heardAt: -5, sent: 100 },
        { atSeconds: 200, heardAt: -5, sent: 500 },
        { atSeconds: 230, heardAt: -5, sent: 648 },
        { atSeconds: 260, heardAt: -5, sent: 796 },
        { atSeconds: 290, heardAt: 285, sent: 900 },
      ],
      ({ kind }) => kind !== "ping",
    );
    expect(events).toEqual([
      "0 info: overlay wg0: peer STD2rTn0… (192.0.2.1:51820) is connected",
      "260 warning: overlay wg0: peer STD2rTn0… (192.0.2.1:51820): no handshake for 4 min although this node is sending to 192.0.2.1:51820, whose host does not respond to ping either",
      "290 info: overlay wg0: peer STD2rTn0… (192.0.2.1:51820) is connected",
    ]);
    expect(probes).toEqual(["0 size 10.10.0.2 1420", "230 ping 192.0.2.1 1420", "290 size 10.10.0.2 1420"]);
  });

  test("an unused tunnel emits no further events", () => {
    const observations = Array.from({ length: 50 }, (_, at) => ({ atSeconds: at * 30, heardAt: 0, sent: 500 }));
    expect(runWatch(observations).events).toHaveLength(1);
  });

  test("a path that drops full-size packets is reported, and so is its recovery", () => {
    let fits = false;
    const observations = [0, 30, 60, 90, 330, 360, 390].map((atSeconds) => ({ atSeconds, heardAt: atSeconds }));
    const { events } = runWatch(observations, ({ kind }) => {
      const answer = kind === "size" ? fits : undefined;
      fits = true;
      return answer;
    });
    expect(events.map((line) => line.replace(/ overlay wg0: peer \S+ \(\S+\)/, ""))).toEqual([
      "0 info: is connected",
      "60 warning:: small packets reach the peer, but packets of 1420 bytes do not: the path MTU is too low; set a smaller mtu for the overlay on both sides",
      "360 info: is connected",
    ]);
  });

  test("no events are emitted before the interface exists", () => {
    expect(evaluateOverlayPoll([], [spec], [], start)).toEqual({ memory: [], probes: [], events: [] });
  });
});

describe("peer probes", () => {
  test("are sent at long intervals, not on every poll", () => {
    const day = Array.from({ length: 2_880 }, (_, at) => ({ atSeconds: at * 30, heardAt: at * 30 }));
    expect(runWatch(day, () => true).probes).toHaveLength(48);
    const dead = Array.from({ length: 2_880 }, (_, at) => ({ atSeconds: at * 30, sent: 148 * (at + 1) }));
    expect(runWatch(dead, () => false).probes).toHaveLength(144);
  });

  test("are limited per poll when a hundred peers connect at once", () => {
    const peers = Array.from({ length: 100 }, (_, at) => ({ publicKey: `${at}`, allowedIPs: [`10.10.0.${at}/32`] }));
    const interfaces = [
      {
        name: "wg0",
        peers: peers.map((peer) => ({ ...peer, latestHandshake: start, receivedBytes: 1, sentBytes: 1 })),
      },
    ];
    expect(evaluateOverlayPoll([], [{ ...spec, peers }], interfaces, start).probes).toHaveLength(4);
  });

  test("are inconclusive about large packets if small ones get no reply either", () => {
    const { memory } = runWatch([{ atSeconds: 0, heardAt: 0 }]);
    expect(memory[0]).toMatchObject({ seen: "up", sizedAt: start });
    expect(memory[0]?.takesFullSize).toBeUndefined();
  });

  test("have the overlay's MTU including headers, and forbid fragmentation", () => {
    const small = "ping -nq -c2 -W2";
    expect(pingArgv("10.10.0.2", { device: "wg0", bytes: 1420 }).join(" ")).toBe(
      `${small} -Mdo -s1392 -Iwg0 10.10.0.2`,
    );
    expect(pingArgv("fd10::2", { device: "wg0", bytes: 1420 }).join(" ")).toBe(`${small} -Mdo -s1372 -Iwg0 fd10::2`);
    expect(pingArgv("192.0.2.1").join(" ")).toBe(`${small} 192.0.2.1`);
  });
});

test("only unanswered traffic is a reason to try another address", () => {
  const peer: WireguardPeerStatus = { publicKey: key, allowedIPs: [], receivedBytes: 0, sentBytes: 500 };
  expect(hasUnansweredTraffic({}, peer)).toBe(true);
  expect(hasUnansweredTraffic({}, { ...peer, sentBytes: 0 })).toBe(false);
  const heard = { ...peer, latestHandshake: start };
  expect(hasUnansweredTraffic({ sentAtLoss: 500 }, heard)).toBe(false);
  expect(hasUnansweredTraffic({ sentAtLoss: 400 }, heard)).toBe(true);
});
