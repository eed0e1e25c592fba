import { expect, test } from "bun:test";
import { createSimulatedTime } from "../../test/cluster-model/time.ts";
import { waitUntilNodeIsGone } from "./liveness.ts";

/** Watches a request that ends after an hour of simulated time. */
async function watch(
  acceptsConnections: (atMs: number) => boolean,
  receivedBytes = (_atMs: number) => 0,
  hasRebooted = (_atMs: number): boolean | undefined => false,
) {
  const time = createSimulatedTime();
  const ended = new AbortController();
  const seen = { probes: 0, silentAtMs: [] as number[] };
  void time.sleep(3_600_000).then(() => ended.abort());
  const watching = waitUntilNodeIsGone({
    sleep: (ms) => time.sleep(ms, ended.signal),
    signal: ended.signal,
    countReceivedBytes: () => receivedBytes(time.nowMs()),
    onSilence: () => seen.silentAtMs.push(time.nowMs()),
    hasRebooted: async () => hasRebooted(time.nowMs()),
    async probe() {
      seen.probes += 1;
      return acceptsConnections(time.nowMs());
    },
  });
  return { gone: await time.runUntil(watching), nowMs: time.nowMs(), ...seen };
}

test("waits for a node that sends nothing but accepts connections", async () => {
  expect(await watch(() => true)).toMatchObject({ gone: undefined, silentAtMs: [] });
});

test("does not probe a node that sends data", async () => {
  expect(
    await watch(
      () => false,
      (atMs) => atMs,
    ),
  ).toMatchObject({ gone: undefined, probes: 0 });
});

test("reports a node within 30 s of its last byte, and gives up about two minutes later", async () => {
  const { gone, nowMs, silentAtMs } = await watch(
    () => false,
    (atMs) => Math.min(atMs, 1),
  );
  expect([gone, silentAtMs[0], nowMs]).toEqual(["silent", 29_000, 139_000]);
});

test("keeps the request of a node that is overloaded for a minute at a time", async () => {
  const { gone, silentAtMs } = await watch((atMs) => atMs % 120_000 > 60_000);
  expect(gone).toBeUndefined();
  expect(silentAtMs).not.toBeEmpty();
});

test("ends the request of a node that comes back rebooted, as soon as the node can tell", async () => {
  const { gone, nowMs } = await watch(
    (atMs) => atMs > 75_000,
    () => 0,
    (atMs) => (atMs > 110_000 ? true : undefined),
  );
  expect([gone, nowMs]).toEqual(["rebooted", 116_000]);
});
