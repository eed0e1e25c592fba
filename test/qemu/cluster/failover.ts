/** The holder of the shared address goes, again and again. */
import { expect } from "bun:test";
import type { Claim } from "../harness/wire.ts";
import { answers, holderOnWire, members, nextClaim, switchOnAgain, VIP, wire } from "./fleet.ts";

const FAILOVERS = 20;
/** How many of the last failovers are by a power cut. */
const KILLS = 2;
/** Several intervals of VRRP. */
const SETTLE_MS = 6000;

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

export async function holdersGo(): Promise<void> {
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
}
