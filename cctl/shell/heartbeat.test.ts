import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { createSimulatedTime, hang } from "../../test/cluster-model/time.ts";
import { CLEAR_LINE, type Heartbeat, startHeartbeat } from "./heartbeat.ts";

/** Returns what a command and its heartbeat print. The operator takes five minutes to answer a question. */
async function run(command: (heartbeat: Heartbeat, sleep: (ms: number) => Promise<void>) => Promise<unknown>) {
  const time = createSimulatedTime();
  const printed: string[] = [];
  const print = (text: string) => void printed.push(text);
  const answer = () => time.sleep(300_000).then(() => "y");
  const { signal } = new AbortController();
  const io = {
    out: print,
    err: print,
    ask: answer,
    readStdin: async () => Buffer.from(await answer()),
    env: {},
    isTerminal: false,
    columns: 80,
    signal,
  };
  const heartbeat = startHeartbeat(io, async () => fail("unreachable", "off"), { ...time, monotonicMs: time.nowMs });
  await time.runUntil(command(heartbeat, time.sleep));
  heartbeat.stop();
  await time.runUntil(time.sleep(300_000));
  return printed;
}

test("prints each wait while the command is silent, and nothing after its end", async () => {
  const printed = await run(({ waits }, sleep) => {
    waits?.add(async () => "c1: restarting k0s\u001b");
    return sleep(60_000);
  });
  expect(printed.map((line) => line.split("k0s")[0])).toEqual([
    "cctl: still running after 24 s: c1: restarting ",
    "cctl: still running after 48 s: c1: restarting ",
  ]);
  expect(printed.join("")).not.toContain("\u001b");
});

test("names the node if its progress cannot be read in time", async () => {
  const printed = await run(async ({ waits, openConnection }, sleep) => {
    waits?.add(hang);
    await openConnection({ address: { host: "192.0.2.1", port: 7443 }, label: "c1", timeoutMs: 1 });
    await sleep(30_000);
  });
  expect(printed).toEqual(["cctl: still running after 28 s: waiting for c1\n"]);
});

test("stays out of prompts, and out of a command that prints by itself", async () => {
  const printed = await run(async ({ io }, sleep) => {
    await io.ask?.("Apply?");
    await io.readStdin();
    for (const text of ["a", "b", "c"]) await sleep(20_000).then(() => io.out(text));
  });
  expect(printed).toEqual(["a", "b", "c"]);
});

test("erases the progress line before other text", async () => {
  const printed = await run(async ({ io }) =>
    [`${CLEAR_LINE}1s`, "warning\n", "more\n"].forEach((text) => io.err(text)),
  );
  expect(printed).toEqual([`${CLEAR_LINE}1s`, CLEAR_LINE, "warning\n", "more\n"]);
});
