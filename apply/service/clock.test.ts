/** Tests that applies keep working when the clock jumps by years. */
import { afterEach, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { recoverInterruptedApplies } from "../recover.ts";
import { handleApplyRequest } from "./serve.ts";
import type { ApplyOutcome, ApplyRequest } from "./model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const YEAR_MS = 365 * 86_400_000;
/** The initial time of the fake host's clock. */
const NOW = Date.UTC(2026, 0, 1);
const requester = { kind: "local" } as const;
const withCa = (pem: string, more = ""): string =>
  `role: single\nnode: {name: n1}\napi:\n  enabled: true\n  operatorCA: |\n    ${pem.trim().replaceAll("\n", "\n    ")}\n${more}`;
const expiredCaFinding = (severity: "error" | "warning") =>
  expect.arrayContaining([expect.objectContaining({ severity, code: "expired", path: "api.operatorCA" })]);
const BACKUP = "backup: {enabled: true, keep: 3}\n";
const post = (node: ApplyTestNode, document: string, more: Partial<ApplyRequest> = {}): Promise<ApplyOutcome> =>
  handleApplyRequest(node.dependencies, {
    text: document,
    requester,
    acknowledgesPatch: false,
    isDryRun: false,
    ...more,
  });

let first: string;
let other: string;
beforeAll(async () => {
  const mint = async (commonName: string): Promise<string> =>
    (await createOperatorCa({ commonName, nowMs: NOW, random: realRandom })).certificate;
  [first, other] = await Promise.all([mint("first"), mint("other")]);
});

describe("the document's operator CA has expired or is not valid yet", () => {
  test.each([11, -5])("%p years from now: an apply that keeps the CA succeeds with a warning", async (years) => {
    const node = createApplyTestNode(withCa(first));
    node.fake.setNow(NOW + years * YEAR_MS);
    const outcome = await post(node, withCa(first, BACKUP));
    expect(outcome).toMatchObject({
      answer: { status: "reconciled", warnings: expiredCaFinding("warning") },
    });
    // The newly recorded document can serve as the baseline for later applies.
    expect(await post(node, withCa(first, BACKUP))).toMatchObject({ answer: { status: "unchanged" } });
    expect(await post(node, withCa(first, BACKUP.replace("3", "4")))).toMatchObject({
      answer: { status: "reconciled" },
    });
  });

  test("a new CA that has expired is refused", async () => {
    const node = createApplyTestNode(withCa(first));
    node.fake.setNow(NOW + 11 * YEAR_MS);
    expect(await post(node, withCa(other, BACKUP), { confirmWithinMs: 60_000 })).toMatchObject({
      status: 400,
      body: { reason: "invalid-document", problems: expiredCaFinding("error") },
    });
    expect(node.state().operations.list()).toEqual([]);
  });

  test("other problems in the document are still errors", async () => {
    const node = createApplyTestNode(withCa(first));
    node.fake.setNow(NOW + 11 * YEAR_MS);
    const outcome = await post(node, withCa(first, "backup: {enabled: true, keep: -1}\n"));
    expect(outcome).toMatchObject({
      status: 400,
      body: { problems: expect.arrayContaining([expect.objectContaining({ path: "backup.keep" })]) },
    });
  });
});

test("after the clock goes back, a recorded but interrupted apply is recovered as succeeded", async () => {
  const node = createApplyTestNode("role: single\nnode: {name: n1}\n", fakeK0s({ slowness: 0 }));
  const document = (keep: number): string => `role: single\nnode: {name: n1}\nbackup: {enabled: true, keep: ${keep}}\n`;
  for (const keep of [1, 2, 3, 4])
    expect(await post(node, document(keep))).toMatchObject({ answer: { status: "reconciled" } });
  node.fake.setNow(NOW - 3 * YEAR_MS);
  const { state } = node.dependencies;
  const step: typeof state.operations.step = (id, shown, atMs) => {
    if (shown.id === "apply:record" && shown.state === "done") throw new MachineDied("it was recorded");
    state.operations.step(id, shown, atMs);
  };
  const dying = { ...node.dependencies, state: { ...state, operations: { ...state.operations, step } } };
  const request = { text: document(5), requester, acknowledgesPatch: false, isDryRun: false };
  await expect(handleApplyRequest(dying, request)).rejects.toThrow(MachineDied);
  const again = node.reopen();
  const [operation] = again.state.operations.list();
  expect((await recoverInterruptedApplies(again)).ok).toBe(true);
  expect(again.state.operations.get(operation?.id ?? "")).toMatchObject({ phase: "succeeded" });
  expect(node.fake.text("/etc/corium/config.yaml")).toBe(document(5));
  expect(node.fake.paths("/var/lib/corium/undo/").some((path) => path.includes(operation?.id ?? ""))).toBe(true);
});

test("after the clock goes back, the newly saved manual edit is not pruned as the oldest copy", async () => {
  const node = createApplyTestNode("role: single\nnode: {name: n1}\n", fakeK0s({ slowness: 0 }));
  for (let count = 0; count < 25; count += 1)
    node.fake.put(`/var/lib/corium/by-hand/old.${count}`, "old", { mode: 0o600 });
  node.fake.setNow(NOW - 3 * YEAR_MS);
  const source = "/etc/corium/config.yaml";
  node.fake.put(source, "# mine\n", { mode: 0o600 });
  const outcome = await post(node, `role: single\nnode: {name: n1}\n${BACKUP}`);
  expect(outcome).toMatchObject({ answer: { status: "reconciled" } });
  const consequences = outcome.kind === "answer" ? outcome.answer.consequences.join("\n") : "";
  const [copy = "none"] = /\/var\/lib\/corium\/by-hand\/\S+/.exec(consequences) ?? [];
  expect(node.fake.text(copy)).toBe("# mine\n");
});
