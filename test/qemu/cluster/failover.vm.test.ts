// budget: 3600 s
/** A cluster holds one address together, and keeps it when its holder goes. */
import { describe, expect, test } from "bun:test";
import { addressesOf, type Member } from "../harness/cluster.ts";
import type { Claim } from "../harness/wire.ts";
import {
  answers,
  CONTROLLERS,
  eventually,
  holderOnWire,
  LONG_MS,
  member,
  members,
  nextClaim,
  operator,
  roles,
  switchOnAgain,
  testFounding,
  VIP,
  wire,
} from "./fleet.ts";

const FAILOVERS = 20;
/** How many of the last failovers are by a power cut. */
const KILLS = 2;
/** Several intervals of VRRP. */
const SETTLE_MS = 6000;

/** What is the same on every controller: without this node's own addresses. */
async function clusterWide(from: Member): Promise<string> {
  const text = await from.vm().shell.must("cat /etc/k0s/k0s.yaml");
  const { address } = from;
  const peers = CONTROLLERS.map((number) => `192.168.77.${number}`);
  return text
    .split("\n")
    .filter((line) => !/^ +(address|peerAddress|unicastSourceIP): /.test(line) || !line.includes(address))
    .filter((line) => !peers.some((peer) => line.trim() === `- "${peer}"`))
    .join("\n");
}

/** Who held it, one after the other. */
function changesOf(claims: readonly Claim[]): readonly string[] {
  const macs = claims.filter(({ address }) => address === VIP).map(({ mac }) => mac);
  return macs.filter((mac, at) => mac !== macs[at - 1]);
}

/** From the first answer of a second holder to the last one of whoever gave up: 0 with one holder. Milliseconds. */
function overlapOf(claims: readonly Claim[]): number {
  const macs = new Map<string, { firstMs: number; lastMs: number }>();
  for (const { address, mac, atMs } of claims) {
    if (address !== VIP) continue;
    const known = macs.get(mac);
    macs.set(mac, { firstMs: known?.firstMs ?? atMs, lastMs: atMs });
  }
  if (macs.size < 2) return 0;
  const spans = [...macs.values()];
  const begin = Math.max(...spans.map(({ firstMs }) => firstMs));
  const end = Math.min(...spans.map(({ lastMs }) => lastMs));
  return Math.max(0, end - begin);
}

describe("a cluster", () => {
  testFounding();

  test(
    "what is cluster-wide in k0s.yaml is the same to the byte on every controller; status is right on each",
    async () => {
      const texts = await Promise.all(CONTROLLERS.map((number) => clusterWide(member(number))));
      expect(new Set(texts).size).toBe(1);
      expect(texts[0]).toContain(`- "${VIP}"`);
      for (const [number, role] of roles) {
        const node = await eventually(`the end of n${number}'s first start`, async () => {
          const found = await operator.waitInService(`n${number}`, LONG_MS);
          return found.kubernetes?.nodeStarting === true ? undefined : found;
        });
        expect(node).toMatchObject({
          phase: "in-service",
          role,
          cluster: "fleet",
          endpoint: VIP,
          health: { verdict: "healthy" },
        });
        expect(node?.config.state).toBe("in-sync");
      }
    },
    LONG_MS,
  );

  test(
    "the virtual address is on exactly one node, which says so, and answers for it on the wire",
    async () => {
      const holders = [];
      for (const each of members) if ((await addressesOf(each)).includes(VIP)) holders.push(each);
      expect(holders.map(({ name }) => name)).toHaveLength(1);
      const said = [];
      for (const number of CONTROLLERS) {
        const node = await operator.status(`n${number}`);
        if (node?.ha?.holder === true) said.push(`n${number}`);
      }
      expect(said).toEqual(holders.map(({ name }) => name));
      wire.clear();
      const stop = wire.ask(VIP, "192.168.77.250", 200);
      await Bun.sleep(5000);
      stop();
      expect(new Set(wire.claims.filter(({ address }) => address === VIP).map(({ mac }) => mac))).toEqual(
        new Set(holders.map(({ mac }) => mac)),
      );
      // Unicast, and only between the three.
      expect(wire.adverts.length).toBeGreaterThan(0);
      expect(wire.adverts.filter(({ target }) => !target.startsWith("192.168.77."))).toEqual([]);
    },
    LONG_MS,
  );

  test(
    "links of the holder are cut, and two holders switched off: another takes the address, and it does not flap",
    async () => {
      const stop = wire.ask(VIP, "192.168.77.250", 100);
      const lines: string[] = [];
      try {
        for (let turn = 1; turn <= FAILOVERS; turn += 1) {
          const isKill = turn > FAILOVERS - KILLS;
          const before = await holderOnWire();
          const from = members.find(({ mac }) => mac === before);
          if (from === undefined) throw new Error(`${before} holds the address and is no member`);
          wire.clear();
          const cutMs = performance.now();
          await (isKill ? from.kill() : from.vm().setLink(false, "nic1"));
          const taken = await nextClaim(({ mac }) => mac !== before);
          await Bun.sleep(SETTLE_MS);
          // All have one priority, so that two may stand at once, until the one with the higher address is left.
          const claims = answers().filter(({ mac }) => mac !== before);
          const last = changesOf(claims.filter(({ atMs }) => atMs > performance.now() - SETTLE_MS / 2));
          expect([turn, last.length]).toEqual([turn, 1]);
          const electedMs = overlapOf(claims);
          wire.clear();
          const healedMs = performance.now();
          await (isKill ? switchOnAgain(from) : from.vm().setLink(true, "nic1"));
          await Bun.sleep(SETTLE_MS);
          const after = changesOf(wire.claims.filter(({ atMs }) => atMs > performance.now() - SETTLE_MS / 2));
          expect([turn, after.length]).toEqual([turn, 1]);
          const doubleMs = overlapOf(wire.claims);
          lines.push(
            `failover ${turn}: ${isKill ? "killed" : "link cut"} ${from.name}, taken after ${Math.round(taken.atMs - cutMs)} ms, two at once for ${Math.round(electedMs)} ms; two holders for ${Math.round(doubleMs)} ms after healing`,
          );
          process.stdout.write(`${lines.at(-1)} (${Math.round(performance.now() - healedMs)} ms)\n`);
        }
      } finally {
        stop();
        await Promise.all(members.map((each) => each.vm().setLink(true, "nic1")));
      }
      const all = lines.map((line) => Number(/taken after (\d+)/.exec(line)?.[1])).toSorted((a, b) => a - b);
      process.stdout.write(
        `failover: median ${all[Math.floor(all.length / 2)]} ms, worst ${all.at(-1)} ms of ${all.length}\n`,
      );
      expect(all).toHaveLength(FAILOVERS);
    },
    2 * LONG_MS,
  );
});
