/**
 * A restore over a node's data, dying at every call that it makes. Whenever k0s starts it has the old data or the backup's,
 * whole; the next start of the daemon leaves the one that the operation names; and asked again it ends as without.
 */
import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { restoreHoldPath } from "../../supervisor/node/k0s-hold.ts";
import { memoryState, type State } from "../../state/open.ts";
import { beginRestore, recoverRestore } from "../../supervisor/restore/in-service.ts";
import { fakeHost } from "../support/fake-host.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { paths } from "../support/first-boot.ts";
import { recordBaseline } from "../support/in-service.ts";
import { CA, canRestore, DATASTORE, stageArchive } from "../support/restoring.ts";
import { type Subject, survey } from "./crash-points.ts";

const UNIT = "k0scontroller.service";
const OLD = {
  [DATASTORE]: "as it was",
  [`${DATASTORE}-wal`]: "its log",
  "/var/lib/k0s/pki/ca.crt": CA,
  "/var/lib/k0s/pki/ca.key": "the key as it was",
};
const BEFORE = Object.values(OLD).join();
const AFTER = ["as in the backup", CA, "its key"].join();
const planned = {
  hostname: "n1",
  restored: { datastore: "sqlite", controllers: ["n0"], former: [] },
} as const;

function subject(onCall: (() => void) | undefined, flaw?: "no-sync" | "no-hold"): Subject {
  const violations: string[] = [];
  const data = (): string =>
    [...host.paths("/var/lib/k0s/db/"), ...host.paths("/var/lib/k0s/pki/")].map((path) => host.text(path)).join();
  // As the condition in its unit has it. At a boot it does not wait for the daemon here, which may never come.
  const onStart = () => {
    if (flaw !== "no-hold" && host.node(restoreHoldPath(paths)) !== undefined)
      return fail("condition", "it is held back");
    if (data() !== BEFORE && data() !== AFTER) violations.push(`k0s started with ${data()}`);
    return ok(undefined);
  };
  const host = fakeHost({
    files: { ...OLD, "/etc/k0s/k0s.yaml": "spec: {}\n" },
    programs: { k0s: fakeK0s({ slowness: 0 }).program },
    units: { [UNIT]: { activeState: "active", isEnabled: true, onStart } },
    ...(onCall === undefined ? {} : { onCall }),
  });
  canRestore(host);
  if (flaw === "no-sync") host.programs.set("sync", () => "");
  const own = memoryState();
  recordBaseline(own, "role: single\n");
  const abandoned = () => [own.operations.running() ?? []].flat();
  const state: State = { ...own, operations: { ...own.operations, abandoned } };
  const node = { host, state, paths, version: "1" };
  const last = () => state.operations.list()[0];
  return {
    host,
    async run() {
      if (last() !== undefined) {
        const recovered = await recoverRestore(node);
        if (!recovered.ok) return recovered.error.message;
        const isDone = last()?.phase === "succeeded";
        if (data() !== (isDone ? AFTER : BEFORE)) violations.push(`it ${last()?.phase} with ${data()}`);
        if (host.unitTable.get(UNIT)?.activeState !== "active") violations.push("k0s was left stopped");
        if (isDone) return undefined;
      }
      const begun = beginRestore(node, { ...planned, backup: { k0s: stageArchive(host) } }, { kind: "local" });
      if (begun.kind === "busy") return begun.message;
      await begun.ended;
      return last()?.failureReason;
    },
    powerCut: () => host.boot(),
    violations: () => violations,
    // Where deleting the old data fails that is told, and left to the next restore.
    state: () =>
      host
        .paths("/var/lib/")
        .filter((path) => !isTold() || !path.includes("spent"))
        .map((path) => `${path} ${host.text(path)}`)
        .join("\n"),
    promises: () => [],
    fingerprint: () =>
      JSON.stringify([
        host.paths("/var/lib/"),
        host.calls.filter((call) => !call.includes("stat")).length,
        last()?.steps,
      ]),
  };
  function isTold(): boolean {
    return last()?.steps.at(-1)?.state === "failed";
  }
}

test("a restore over the old data ends as before or as after, wherever it dies", async () => {
  const { deaths, flaws } = await survey((onCall) => subject(onCall));
  expect(flaws).toEqual([]);
  expect(deaths).toBeGreaterThan(100);
}, 120_000);

test("control: without the hold k0s starts with half of its data", async () => {
  const { flaws } = await survey((onCall) => subject(onCall, "no-hold"), { isControl: true });
  expect(flaws[0]?.problem).toStartWith("k0s started with");
}, 120_000);

test("control: without the sync the restored data is gone after a power cut", async () => {
  expect(survey((onCall) => subject(onCall, "no-sync"))).rejects.toThrow("undisturbed: k0s started with");
});
