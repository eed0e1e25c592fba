import { expect, test } from "bun:test";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import type { LeaseRecord } from "./model.ts";
import { countSweeps, probeNeighbours, sweepForMembers } from "./probe.ts";
import type { LinkLease } from "./select.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { probeAddressOwners, sendGratuitousArp } from "../../k0s/vip/probe.ts";

/** keepalived sends this many gratuitous ARP packets at once when it takes the virtual IP. */
const KEEPALIVED_BURST = 5;
const MEMBERS = Array.from({ length: 40 }, (_, index) => `192.0.2.${index + 1}`);
const RECORD = { members: [] } as unknown as LeaseRecord;
const LEASE = { link: { name: "eth0" }, address: "192.0.2.100", prefix: 24 } as LinkLease;

/** Creates a link on which time passes only while everything sleeps, and every second member responds. */
function createLink() {
  const sent: { readonly atMs: number; readonly address: string }[] = [];
  const sleepers: { readonly untilMs: number; readonly wake: () => void }[] = [];
  let nowMs = 0;
  const sleep = (ms: number) => new Promise<void>((wake) => sleepers.push({ untilMs: nowMs + ms, wake }));
  const host: Host = {
    ...fakeHost(),
    clock: { nowMs: () => nowMs, monotonicMs: () => nowMs, sleep },
    async exec({ argv }) {
      const address = argv.at(-1) ?? "";
      const responds = MEMBERS.indexOf(address) % 2 === 0;
      for (let count = Number(argv[argv.indexOf("-c") + 1]); count > 0; count--) {
        sent.push({ atMs: nowMs, address });
        if (responds || argv.includes("-U")) break;
        await sleep(1_000);
      }
      const stdout = responds ? `Unicast reply from ${address} [52:54:00:00:00:01]  1ms\n` : "";
      return { exitCode: 0, stdout } as ExecResult;
    },
  };
  async function run(...work: readonly Promise<unknown>[]): Promise<void> {
    const done = Promise.all(work).then(() => true);
    while (!(await Promise.race([done, new Promise<boolean>((resolve) => setImmediate(() => resolve(false)))]))) {
      sleepers.sort((a, b) => a.untilMs - b.untilMs);
      const next = sleepers.shift();
      nowMs = next?.untilMs ?? nowMs;
      next?.wake();
    }
  }
  return { host, sent, run };
}

test("a sweep, a refresh, probes and announcements at once leave room for keepalived below ten packets a second", async () => {
  const { host, sent, run } = createLink();
  const wrapped = withStoppableWaits(host, new AbortController().signal);
  await run(
    sweepForMembers(host, RECORD, LEASE, 0),
    probeNeighbours(host, "eth0", MEMBERS),
    ...MEMBERS.map((address) => probeAddressOwners(wrapped, { device: "eth0", address })),
    ...MEMBERS.map(() => sendGratuitousArp(host, "eth0", LEASE.address)),
  );
  const counts = sent.map(({ atMs: from }) => sent.filter(({ atMs }) => atMs >= from && atMs < from + 1_000).length);
  expect(sent).toHaveLength(32 + 60 + 60 + 40);
  expect(Math.max(...counts) + KEEPALIVED_BURST).toBe(9);
});

test("a pass over a subnet sends one request to every other address", async () => {
  const { host, sent, run } = createLink();
  for (let round = 0; round < countSweeps(LEASE); round++) await run(sweepForMembers(host, RECORD, LEASE, round));
  expect([sent.length, new Set(sent.map(({ address }) => address)).size]).toEqual([253, 253]);
});

test("a gratuitous ARP packet is sent without waiting for a running scan of the subnet", async () => {
  const { host, sent, run } = createLink();
  await run(sweepForMembers(host, RECORD, LEASE, 0), sendGratuitousArp(host, "eth0", LEASE.address));
  expect(sent.findIndex(({ address }) => address === LEASE.address)).toBe(4);
});
