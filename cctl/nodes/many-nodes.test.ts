import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { startNodeQueries } from "../engine/load.ts";
import { MAX_CONCURRENT_NODES, queryWithDeadline } from "./many-nodes.ts";

const contextWith = (signal = new AbortController().signal): CctlContext => ({ io: { signal } }) as CctlContext;

async function waitUntilInterrupted({ io }: CctlContext) {
  if (!io.signal.aborted) await new Promise((resolve) => io.signal.addEventListener("abort", resolve));
  return fail("interrupted", "interrupted");
}

test("queries 1,000 nodes with limited concurrency, and returns the results in order", async () => {
  const nodes = Array.from({ length: 1_000 }, (_, at) => ({ fingerprint: "", label: "", addresses: [`n${at}`] }));
  let [running, mostRunning] = [0, 0];
  const results = await Promise.all(
    startNodeQueries(contextWith(), nodes, async (_, address) => {
      mostRunning = Math.max(mostRunning, (running += 1));
      await new Promise(setImmediate);
      running -= 1;
      return ok(address);
    }),
  );
  expect(mostRunning).toBe(MAX_CONCURRENT_NODES);
  expect(results.map(({ answer }) => answer)).toEqual(nodes.map((_, at) => ok(`n${at}`)));
});

test("a node that misses its deadline is unreachable, and Ctrl-C is still an interruption", async () => {
  const deadline = { label: "n1", withinMs: 1 };
  expect(await queryWithDeadline(contextWith(), deadline, waitUntilInterrupted)).toEqual(
    fail("unreachable", "n1 did not respond in time"),
  );
  expect(await queryWithDeadline(contextWith(AbortSignal.abort()), deadline, waitUntilInterrupted)).toEqual(
    fail("interrupted", "interrupted"),
  );
});

test("the deadline does not abort a client that is used after the query", async () => {
  const kept = await queryWithDeadline(contextWith(), { label: "n1", withinMs: 1 }, async ({ io }) => ok(io.signal));
  await queryWithDeadline(contextWith(), { label: "n2", withinMs: 2 }, waitUntilInterrupted);
  expect(kept.ok && kept.value.aborted).toBe(false);
});

test("the limit for connecting ends the wait for a machine that is off, but not for a slow response", async () => {
  const openConnection: CctlContext["openConnection"] = async ({ timeoutMs }) => fail("unreachable", `${timeoutMs} ms`);
  const context = { ...contextWith(), openConnection };
  const deadline = { label: "n1", connectWithinMs: 1 };
  const options = { address: { host: "192.0.2.1", port: 7443 }, timeoutMs: 10_000 };
  expect(await queryWithDeadline(context, deadline, (limited) => limited.openConnection(options))).toEqual(
    fail("unreachable", "1 ms"),
  );
  const respondSlowly = ({ io }: CctlContext) => Bun.sleep(10).then(() => ok(io.signal.aborted));
  expect(await queryWithDeadline(context, deadline, respondSlowly)).toEqual(ok(false));
});
