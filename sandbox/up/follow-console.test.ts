import { expect, test } from "bun:test";
import { followConsole, IN_SERVICE_PATTERN } from "./follow-console.ts";
import { createProgressMonitor } from "./monitor.ts";

const BOOT_SCREEN = "GNU GRUB  version 2.12\nerror: no suitable video mode found.\nphase: provisioning (slot A)\n";
const IN_SERVICE = "phase: in-service (slot A)\n";

/** Follows a node on a fake clock. `printAt` returns what its console prints in each second. */
async function follow(printAt: (second: number) => string | undefined, stopsAt = Infinity) {
  let [second, text] = [0, BOOT_SCREEN];
  const lines: string[] = [];
  const sleep = async (ms: number): Promise<void> => {
    second += ms / 1000;
    text += printAt(second) ?? "";
    monitor.breakSilence();
  };
  const monitor = createProgressMonitor(
    { monotonicMs: () => second * 1000, sleep },
    (line) => void lines.push(`${second}s  ${line}`),
  );
  const node = { name: "node1", log: "console.log", readConsole: () => text, hasStopped: () => second >= stopsAt };
  const waiting = followConsole(monitor, node)("the first boot", (output) => IN_SERVICE_PATTERN.exec(output));
  const error = await waiting.then(
    () => undefined,
    (thrown: Error) => thrown.message,
  );
  return { lines, error, second };
}

test("prints each step once its line is complete, and a reminder after half a minute of silence", async () => {
  const output: Record<number, string> = { 2: "step: create", 3: " array\nkeys: l log\nstep: mount\n", 70: IN_SERVICE };
  expect((await follow((second) => output[second])).lines).toEqual([
    "0s  waiting for the first boot",
    "3s  node1: step: create array",
    "3s  node1: step: mount",
    "33s  still waiting for the first boot (step: mount); last progress 30 s ago",
    "63s  still waiting for the first boot (step: mount); last progress 60 s ago",
  ]);
});

test("waits for hours while the node makes progress", async () => {
  const printAt = (second: number) =>
    second === 10_000 ? IN_SERVICE : second % 1_000 === 0 ? `doing: writing, ${second / 100} %\n` : "";
  expect(await follow(printAt)).toMatchObject({ error: undefined, second: 10_000 });
});

test.each<[string, (second: number) => string]>([
  ["nothing", () => ""],
  ["a clock", (second) => `[ ** ] Job a/start running (${second < 60 ? "" : "1min "}${second % 60}s / no limit)\n`],
  ["one kernel message repeatedly", (second) => `[ ${second}.000] eth0: link is down\n`],
  ["the same screen repeatedly", () => "step: mount\n"],
])("gives up after 20 minutes in which the console prints %s", async (_name, printAt) => {
  expect(await follow((second) => `${second === 1 ? "step: mount\n" : ""}${printAt(second)}`)).toMatchObject({
    second: 1_201,
    error:
      "no progress for 20 minutes while waiting for the first boot (step: mount); the console log is in console.log",
  });
});

test("reports the node's error with its hints, without waiting for a stall", async () => {
  expect(await follow((second) => ["", "error: disk is in use\n", "  hint: unmount it\n"][second])).toMatchObject({
    second: 3,
    error: "node1: disk is in use\n  hint: unmount it\nthe console log is in console.log",
  });
});

test("reports a kernel panic and a machine that has stopped", async () => {
  expect((await follow(() => "[ 1.0] Kernel panic - not syncing: no init\n", 1)).error).toStartWith(
    "node1: Kernel panic",
  );
  expect((await follow(() => "", 5)).error).toStartWith(
    "node1 stopped while waiting for the first boot; the console log",
  );
});
