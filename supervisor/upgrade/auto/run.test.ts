import { describe, expect, test } from "bun:test";
import { signIndex } from "../../../lib/bundle/index-signature.ts";
import { beginRun } from "../../../state/runner.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";
import { DAY_MS, indexOf, listed } from "../../../test/support/releases.ts";
import { documentWith, signer, SOURCE, timerNode, whenWaiting } from "../../../test/support/timer-node.ts";
import { afterTimer, runTimer, WINDOW_MS } from "./run.ts";

const APPLY = documentWith("automatic: apply");
const DOWNLOAD = documentWith("automatic: download");
const urlOf = (version: string): string => `${SOURCE}/corium-${version}-amd64.raucb`;

describe("the timer goes as far as the document says", () => {
  test("download stages the newest release once, and starts nothing", async () => {
    const node = timerNode(DOWNLOAD, [listed("1.1.0"), listed("1.2.0"), listed("0.9.0")]);
    await runTimer(node.automatic);
    await runTimer(node.automatic);
    expect(node.slots.stagedUrls).toEqual([urlOf("1.2.0")]);
    expect(node.slots.target).toMatchObject({ version: "1.2.0", state: "staged" });
    expect(node.events("upgrade-available")).toEqual(["release 1.2.0 is available, with k0s v1.36.3+k0s.2"]);
    expect(node.report()?.postponed).toBeUndefined();
  });

  test("apply starts it, and a node alone asks Kubernetes nothing", async () => {
    const node = timerNode(APPLY);
    await runTimer(node.automatic);
    expect(node.slots.target).toMatchObject({ version: "1.1.0", state: "trial" });
    expect(node.host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
  });

  test("external says what it would take, even beside apply", async () => {
    const node = timerNode(documentWith("mode: external, automatic: apply"));
    await runTimer(node.automatic);
    expect(node.state.operations.list()).toEqual([]);
    expect(node.report()).toMatchObject({ duty: "look", available: { version: "1.1.0", url: urlOf("1.1.0") } });
  });

  test("without a source the network is not asked, and that is said once", async () => {
    const node = timerNode("role: single\nupgrades: {automatic: apply}\n");
    expect(node.report()?.postponed?.reason).toBe("no-source");
    await runTimer(node.automatic);
    await runTimer(node.automatic);
    expect(node.host.calls).toEqual([]);
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("set upgrades.source.url")]);
    recordBaseline(node.state, APPLY);
    expect(node.report()).toEqual({ duty: "apply" });
  });

  test("started by hand for a document without a timer, it does nothing", async () => {
    const node = timerNode(documentWith("automatic: none"));
    await runTimer(node.automatic);
    expect([node.host.calls, node.report()]).toEqual([[], undefined]);
  });

  test("a release that needs consent is named, and not taken", async () => {
    const node = timerNode(APPLY, [listed("2.0.0", { k0sVersion: "v1.37.0+k0s.0" })]);
    await runTimer(node.automatic);
    expect(node.slots.stagedUrls).toEqual([]);
    expect(node.report()?.withheld).toMatchObject({ version: "2.0.0", reason: expect.stringContaining("Kubernetes") });
    expect(node.events("upgrade-withheld")).toHaveLength(1);
  });
});

describe("the other slot", () => {
  test("what the timer has staged gives way to a newer release", async () => {
    const node = timerNode(DOWNLOAD);
    await runTimer(node.automatic);
    node.publish([listed("1.2.0")]);
    await runTimer(node.automatic);
    expect(node.slots.target?.version).toBe("1.2.0");
  });

  test("what somebody else has staged is neither replaced nor started", async () => {
    const node = timerNode(APPLY);
    node.slots.target = { ...listed("1.0.5"), state: "staged" };
    await runTimer(node.automatic);
    expect(node.state.operations.list()).toEqual([]);
    expect(node.report()?.postponed?.reason).toBe("other-staged");
  });

  test("another signed bundle under the listed name is not started, and gives way once the mirror is mended", async () => {
    const node = timerNode(APPLY);
    node.slots.bundles.set(urlOf("1.1.0"), listed("1.0.5"));
    await runTimer(node.automatic);
    expect(node.slots.trial).toBeUndefined();
    expect(node.report()?.postponed?.message).toContain("not the bundle that the index lists");
    node.publish([listed("1.1.0")]);
    await runTimer(node.automatic);
    expect(node.slots.target).toMatchObject({ version: "1.1.0", state: "trial" });
  });
});

describe("after a long download", () => {
  test.each<[string, (node: ReturnType<typeof timerNode>) => unknown, string | undefined]>([
    ["a release that was withdrawn", (node) => node.publish([]), undefined],
    ["a document that says download by now", (node) => recordBaseline(node.state, DOWNLOAD), undefined],
    ["the end of the night", (node) => node.host.clock.sleep(WINDOW_MS + 1), "late"],
  ])("%s starts nothing", async (_, meanwhile, reason) => {
    const node = timerNode(APPLY);
    node.slots.onStage = () => meanwhile(node);
    await runTimer(node.automatic);
    expect(node.slots.target?.state).toBe("staged");
    expect<string | undefined>(node.report()?.postponed?.reason).toBe(reason);
  });
});

describe("a postponement", () => {
  test("is one event, is shown with its next try, and is gone when the obstacle is", async () => {
    const node = timerNode(APPLY);
    const other = beginRun(node, "apply", { kind: "local" });
    const shown: unknown[] = [];
    whenWaiting(node, (waits) => {
      shown.push(node.report()?.postponed);
      if (waits === 3 && other.ok) other.value.succeed();
    });
    await runTimer(node.automatic);
    const each = { reason: "busy", since: "2026-01-01T00:00:00.000Z", retryAt: expect.any(String) };
    expect(shown).toMatchObject([each, each, each]);
    expect(node.events("upgrade-postponed")).toEqual([expect.stringMatching(/^the upgrade to 1\.1\.0 is postponed/)]);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.report()?.postponed).toBeUndefined();
  });

  test("is tried for four hours, and then left to the next schedule", async () => {
    const node = timerNode(APPLY);
    node.slots.bundles.clear();
    await runTimer(node.automatic);
    expect(node.slots.stagedUrls).toHaveLength(4);
    expect(node.report()?.postponed).toEqual({
      reason: "stage",
      message: `${urlOf("1.1.0")} answers 404`,
      since: "2026-01-01T00:00:00.000Z",
    });
    expect(node.events("upgrade-postponed")).toHaveLength(1);
    // Somebody has upgraded it by hand.
    expect(node.report(listed("1.1.0"))).toEqual({ duty: "apply", index: expect.any(Object) });
  });

  test("ends with an apply that takes the timer away", async () => {
    const node = timerNode(APPLY);
    node.slots.bundles.clear();
    whenWaiting(node, () => recordBaseline(node.state, "role: single\n"));
    await runTimer(node.automatic);
    expect(node.slots.stagedUrls).toHaveLength(1);
  });

  test("for an index that is refused takes nothing from the last good one either", async () => {
    const node = timerNode(documentWith("mode: external"));
    await runTimer(node.automatic);
    recordBaseline(node.state, APPLY);
    node.serve(signIndex(indexOf([listed("1.1.0")], node.host.clock.nowMs() - DAY_MS), signer.privateKey));
    await runTimer(node.automatic);
    expect(node.slots.stagedUrls).toEqual([]);
    expect(node.report()?.postponed).toMatchObject({
      reason: "index",
      message: expect.stringContaining("has seen one"),
    });
    node.host.setNow(node.host.clock.nowMs() + 30 * DAY_MS);
    expect(node.report()?.available).toBeUndefined();
  });
});

test.each([
  ["stage", "document", "failed"],
  ["drain", "document", "failed"],
  ["drain", "local", "running"],
  ["render", "document", "running"],
] as const)("when the timer's process is killed, a %s of the %s without an owner is %s", async (kind, by, phase) => {
  const node = timerNode(APPLY);
  beginRun(node, kind, { kind: by });
  const operations = { ...node.state.operations, abandoned: () => node.state.operations.list() };
  await afterTimer({ ...node.automatic, state: { ...node.state, operations } });
  expect(node.state.operations.list()).toMatchObject([{ phase }]);
});
