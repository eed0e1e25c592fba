import { describe, expect, test } from "bun:test";
import { signReleaseIndex } from "../../../lib/bundle/index-signature.ts";
import { beginOperation } from "../../../state/runner.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";
import { DAY_MS, sampleReleaseIndex, sampleListedRelease } from "../../../test/support/releases.ts";
import {
  autoUpgradeDocument,
  testReleaseSigner,
  TEST_RELEASE_SOURCE_URL,
  createAutoUpgradeNode,
  onUpgradeRetryWait,
} from "../../../test/support/auto-upgrade-node.ts";
import { cleanUpAfterAutoUpgrade, runAutoUpgrade, AUTO_UPGRADE_WINDOW_MS } from "./run.ts";

const APPLY = autoUpgradeDocument("automatic: apply");
const DOWNLOAD = autoUpgradeDocument("automatic: download");
const urlOf = (version: string): string => `${TEST_RELEASE_SOURCE_URL}/corium-${version}-amd64.raucb`;

describe("the upgrade timer does only what the document allows", () => {
  test("with download, stages the newest release once and does not start it", async () => {
    const node = createAutoUpgradeNode(DOWNLOAD, [
      sampleListedRelease("1.1.0"),
      sampleListedRelease("1.2.0"),
      sampleListedRelease("0.9.0"),
    ]);
    await runAutoUpgrade(node.automatic);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls).toEqual([urlOf("1.2.0")]);
    expect(node.slots.target).toMatchObject({ version: "1.2.0", state: "staged" });
    expect(node.events("upgrade-available")).toEqual(["release 1.2.0 is available, with k0s v1.36.3+k0s.2"]);
    expect(node.report()?.postponed).toBeUndefined();
  });

  test("with apply, starts the release, and a single node does not contact Kubernetes", async () => {
    const node = createAutoUpgradeNode(APPLY);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.target).toMatchObject({ version: "1.1.0", state: "trial" });
    expect(node.host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
  });

  test("with mode external, only reports the available release, even if automatic is apply", async () => {
    const node = createAutoUpgradeNode(autoUpgradeDocument("mode: external, automatic: apply"));
    await runAutoUpgrade(node.automatic);
    expect(node.state.operations.list()).toEqual([]);
    expect(node.report()).toMatchObject({ duty: "look", available: { version: "1.1.0", url: urlOf("1.1.0") } });
  });

  test("without a source, makes no network request and reports that once", async () => {
    const node = createAutoUpgradeNode("role: single\nupgrades: {automatic: apply}\n");
    expect(node.report()?.postponed?.reason).toBe("no-source");
    await runAutoUpgrade(node.automatic);
    await runAutoUpgrade(node.automatic);
    expect(node.host.calls).toEqual([]);
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("set upgrades.source.url")]);
    recordBaseline(node.state, APPLY);
    expect(node.report()).toEqual({ duty: "apply" });
  });

  test("does nothing when started manually for a document without automatic upgrades", async () => {
    const node = createAutoUpgradeNode(autoUpgradeDocument("automatic: none"));
    await runAutoUpgrade(node.automatic);
    expect([node.host.calls, node.report()]).toEqual([[], undefined]);
  });

  test("reports a release that needs consent without staging it", async () => {
    const node = createAutoUpgradeNode(APPLY, [sampleListedRelease("2.0.0", { k0sVersion: "v1.37.0+k0s.0" })]);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls).toEqual([]);
    expect(node.report()?.withheld).toMatchObject({ version: "2.0.0", reason: expect.stringContaining("Kubernetes") });
    expect(node.events("upgrade-withheld")).toHaveLength(1);
  });
});

describe("the inactive slot", () => {
  test("replaces a release that the timer staged with a newer one", async () => {
    const node = createAutoUpgradeNode(DOWNLOAD);
    await runAutoUpgrade(node.automatic);
    node.publish([sampleListedRelease("1.2.0")]);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.target?.version).toBe("1.2.0");
  });

  test("neither replaces nor starts a release that someone else staged", async () => {
    const node = createAutoUpgradeNode(APPLY);
    node.slots.target = { ...sampleListedRelease("1.0.5"), state: "staged" };
    await runAutoUpgrade(node.automatic);
    expect(node.state.operations.list()).toEqual([]);
    expect(node.report()?.postponed?.reason).toBe("other-staged");
  });

  test("downloads the bundle with the query of the source URL, and never reports the query", async () => {
    const query = "?sig=s3cret";
    const node = createAutoUpgradeNode(APPLY.replace(TEST_RELEASE_SOURCE_URL, TEST_RELEASE_SOURCE_URL + query));
    node.slots.bundles.set(urlOf("1.1.0") + query, sampleListedRelease("1.0.5"));
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls[0]).toBe(urlOf("1.1.0") + query);
    expect(node.report()?.postponed?.message).toContain("does not match the release index");
    expect(JSON.stringify([node.report(), node.state.events.last(), node.state.operations.list()])).not.toContain(
      "s3cret",
    );
  });

  test("does not start a signed bundle that differs from the index, and replaces it once the mirror is fixed", async () => {
    const node = createAutoUpgradeNode(APPLY);
    node.slots.bundles.set(urlOf("1.1.0"), sampleListedRelease("1.0.5"));
    await runAutoUpgrade(node.automatic);
    expect(node.slots.trial).toBeUndefined();
    expect(node.report()?.postponed?.message).toContain("does not match the release index");
    node.publish([sampleListedRelease("1.1.0")]);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.target).toMatchObject({ version: "1.1.0", state: "trial" });
  });
});

describe("after a long download", () => {
  test.each<[string, (node: ReturnType<typeof createAutoUpgradeNode>) => unknown, string | undefined]>([
    ["a release that was withdrawn", (node) => node.publish([]), undefined],
    ["a document that changed to download", (node) => recordBaseline(node.state, DOWNLOAD), undefined],
    ["the end of the upgrade window", (node) => node.host.clock.sleep(AUTO_UPGRADE_WINDOW_MS + 1), "late"],
  ])("%s prevents the upgrade from starting", async (_, meanwhile, reason) => {
    const node = createAutoUpgradeNode(APPLY);
    node.slots.onStage = () => meanwhile(node);
    await runAutoUpgrade(node.automatic);
    expect(node.slots.target?.state).toBe("staged");
    expect<string | undefined>(node.report()?.postponed?.reason).toBe(reason);
  });
});

describe("a postponed upgrade", () => {
  test("emits one event, shows the next retry time and clears once the cause is gone", async () => {
    const node = createAutoUpgradeNode(APPLY);
    const other = beginOperation(node, "apply", { kind: "local" });
    const shown: unknown[] = [];
    onUpgradeRetryWait(node, (waits) => {
      shown.push(node.report()?.postponed);
      if (waits === 3 && other.ok) other.value.succeed();
    });
    await runAutoUpgrade(node.automatic);
    const each = { reason: "busy", since: "2026-01-01T00:00:00.000Z", retryAt: expect.any(String) };
    expect(shown).toMatchObject([each, each, each]);
    expect(node.events("upgrade-postponed")).toEqual([expect.stringMatching(/^the upgrade to 1\.1\.0 is postponed/)]);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.report()?.postponed).toBeUndefined();
  });

  test("is retried for four hours and then left for the next scheduled run", async () => {
    const node = createAutoUpgradeNode(APPLY);
    node.slots.bundles.clear();
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls).toHaveLength(4);
    expect(node.report()?.postponed).toEqual({
      reason: "stage",
      message: `${urlOf("1.1.0")} answers 404`,
      since: "2026-01-01T00:00:00.000Z",
    });
    expect(node.events("upgrade-postponed")).toHaveLength(1);
    // Simulate a manual upgrade to that release.
    expect(node.report(sampleListedRelease("1.1.0"))).toEqual({ duty: "apply", index: expect.any(Object) });
  });

  test("stops retrying after an apply disables automatic upgrades", async () => {
    const node = createAutoUpgradeNode(APPLY);
    node.slots.bundles.clear();
    onUpgradeRetryWait(node, () => recordBaseline(node.state, "role: single\n"));
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls).toHaveLength(1);
  });

  test("does not fall back to the cached index when a new index is rejected", async () => {
    const node = createAutoUpgradeNode(autoUpgradeDocument("mode: external"));
    await runAutoUpgrade(node.automatic);
    recordBaseline(node.state, APPLY);
    node.serve(
      signReleaseIndex(
        sampleReleaseIndex([sampleListedRelease("1.1.0")], node.host.clock.nowMs() - DAY_MS),
        testReleaseSigner.privateKey,
      ),
    );
    await runAutoUpgrade(node.automatic);
    expect(node.slots.stagedUrls).toEqual([]);
    expect(node.report()?.postponed).toMatchObject({
      reason: "index",
      message: expect.stringContaining("older than one that this node has already seen"),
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
] as const)(
  "after the timer's process is killed, an abandoned %s operation with requester %s is %s",
  async (kind, by, phase) => {
    const node = createAutoUpgradeNode(APPLY);
    beginOperation(node, kind, { kind: by });
    const operations = { ...node.state.operations, abandoned: () => node.state.operations.list() };
    await cleanUpAfterAutoUpgrade({ ...node.automatic, state: { ...node.state, operations } });
    expect(node.state.operations.list()).toMatchObject([{ phase }]);
  },
);
