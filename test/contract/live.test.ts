// budget: 240 s
/** Tests the real daemon over its socket: the apply gate against every diff case, and fifty concurrent operators. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { recordBaseline } from "../support/in-service.ts";
import { getPinnedK0sVersion, readDiffCases, parseDryRunVerdict, expectedDiffVerdict } from "../support/diff-cases.ts";
import { type LiveDaemon, startLiveDaemon } from "../support/live-daemon.ts";

// The daemon may have to start on a loaded machine.
setDefaultTimeout(120_000);

const FIRST = "role: single\nnode: {name: n1}\n";
let corium: LiveDaemon;

beforeAll(async () => {
  corium = await startLiveDaemon(FIRST);
});
afterAll(async () => {
  expect(await corium.stop()).toBe(0);
});

for (const testCase of readDiffCases()) {
  test(`diff through the API: ${testCase.name}`, async () => {
    recordBaseline(corium.state, testCase.baseline, { atMs: Date.now(), ...getPinnedK0sVersion(testCase) });
    const { document } = parseDocument(testCase.proposal, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    // If the cluster may have other controllers, a node accepts cluster-wide changes only in a coordinated apply.
    const coordinated = document !== undefined && canHaveMultipleControllers(document);
    const body = { document: testCase.proposal, ...(coordinated ? { coordinated } : {}) };
    const before = corium.state.baseline.get();
    expect(parseDryRunVerdict(await corium.post("/v1/config?dryRun=true", body))).toEqual(
      expectedDiffVerdict(testCase),
    );
    expect([corium.state.baseline.get(), corium.state.operations.list()]).toEqual([before, []]);
  });
}

test("of fifty concurrent applies, one wins, the others get a conflict, and the audit log records all fifty", async () => {
  recordBaseline(corium.state, FIRST);
  const document = (keep: number): string => `${FIRST}backup: {enabled: true, keep: ${keep}}\n`;
  const { etag = "" } = await corium.post("/v1/config?dryRun=true", { document: document(1) });
  const audited = async (): Promise<readonly unknown[]> =>
    (await corium.lines("/v1/audit")).filter(({ route }) => route === "POST /v1/config").map(({ status }) => status);
  const before = (await audited()).length;
  const responses = await Promise.all(
    Array.from({ length: 50 }, (_, index) =>
      corium.post("/v1/config", { document: document(index + 1) }, { "If-Match": etag }),
    ),
  );
  const winners = responses.flatMap(({ status }, index) => (status === 200 ? [index] : []));
  expect(winners).toHaveLength(1);
  expect(responses.filter(({ status }) => status === 409 || status === 412)).toHaveLength(49);
  const baseline = corium.state.baseline.get();
  expect(baseline?.document.text).toBe(document((winners[0] ?? 0) + 1));
  expect(await Bun.file(`${corium.stateDir}/config.yaml`).text()).toBe(baseline?.document.text ?? "");
  expect(corium.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded"]);
  const statuses = (await audited()).slice(before);
  const counted = (all: readonly unknown[]) =>
    Map.groupBy(all, String)
      .entries()
      .map(([status, { length }]) => `${status}: ${length}`);
  expect([...counted(statuses)].toSorted()).toEqual([...counted(responses.map(({ status }) => status))].toSorted());
});
