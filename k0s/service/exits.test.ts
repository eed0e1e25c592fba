import { describe, expect, test } from "bun:test";
import { updateK0sExitHistory, isCrashLoop, findK0sExitReason, createK0sExitHistory } from "./exits.ts";

const MINUTE = 60_000;

/** Returns true if these exits count as a crash loop. Each is the minute in which it was observed and its reason. */
function isCrashLoopAfter(exits: readonly (readonly [minute: number, reason: string | undefined])[]): boolean {
  let memory = createK0sExitHistory({ restarts: 4 }, 0);
  let restarts = 4;
  for (const [minute, reason] of exits) {
    restarts += 1;
    memory = updateK0sExitHistory(memory, { restarts }, reason, minute * MINUTE);
  }
  return isCrashLoop(memory, (exits.at(-1)?.[0] ?? 0) * MINUTE);
}

describe("crash loop detection", () => {
  test.each([
    [
      "three exits for the same reason over two minutes are a loop",
      [
        [0, "a"],
        [1, "a"],
        [2, "a"],
      ],
      true,
    ],
    [
      "reasons that differ only in a port or a time are the same",
      [
        [0, "dial :40112"],
        [1, "dial :40113"],
        [2, "dial :9"],
      ],
      true,
    ],
    [
      "exits without any reason are a loop",
      [
        [0, undefined],
        [1, undefined],
        [2, undefined],
      ],
      true,
    ],
    ["one exit is not a loop", [[5, "a"]], false],
    [
      "two exits are not a loop, however far apart",
      [
        [0, "a"],
        [9, "a"],
      ],
      false,
    ],
    [
      "many exits within one minute are not a loop",
      [
        [0, "a"],
        [0.2, "a"],
        [0.4, "a"],
        [0.6, "a"],
        [0.8, "a"],
      ],
      false,
    ],
    [
      "exits for alternating reasons are not a loop",
      [
        [0, "a"],
        [2, "b"],
        [4, "a"],
        [6, "b"],
        [8, "a"],
      ],
      false,
    ],
  ] as const)("%s", (_name, exits, expected) => {
    expect(isCrashLoopAfter(exits)).toBe(expected);
  });

  test("a manual start resets systemd's counter and is not counted as an exit", () => {
    const before = updateK0sExitHistory(createK0sExitHistory({ restarts: 0 }, 0), { restarts: 2 }, "a", 0);
    const after = updateK0sExitHistory(before, { restarts: 0 }, "a", 3 * MINUTE);
    expect(after.count).toBe(2);
    expect(updateK0sExitHistory(after, { restarts: 1 }, "a", 4 * MINUTE).count).toBe(3);
  });
});

test("the exit reason is k0s's own error, not that of a component or of systemd", () => {
  const journal = [
    "Error: an earlier run",
    'time="2026-12-24" level=error msg="Error: of a part" component=etcd',
    "Error: failed to start controller node components: Etcd health-check timed out",
    "k0scontroller.service: Main process exited, code=exited, status=1/FAILURE",
    "k0scontroller.service: Failed with result 'exit-code'.",
  ];
  expect(findK0sExitReason(journal)).toBe("failed to start controller node components: Etcd health-check timed out");
  const killed = "k0scontroller.service: Main process exited, code=killed, status=9/KILL";
  expect(findK0sExitReason([...journal, killed])).toBe("the process was killed (9/KILL)");
  expect(
    findK0sExitReason([...journal, "panic: runtime error: index out of range", "", "goroutine 1 [running]:"]),
  ).toBe("runtime error: index out of range");
  expect(findK0sExitReason(["Started k0scontroller.service"])).toBeUndefined();
});
