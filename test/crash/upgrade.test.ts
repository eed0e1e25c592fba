// budget: 300 s
/**
 * Crashes an upgrade at every host call, by a power loss, a process crash or a failed call. The node must end either on
 * the new release with its slot marked good, or unchanged on the old one, and a later upgrade must succeed.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import type { ReleaseMetadata } from "../../lib/bundle/model.ts";
import { readTrialRecord } from "../../supervisor/upgrade/records.ts";
import {
  TWO_SLOT_DATASTORE_PATH,
  NEXT_K0S_MINOR_RELEASE,
  OLD_RELEASE,
  TwoSlotMachine,
  type TwoSlotMachineOptions,
} from "../support/two-slots.ts";
import { cacheParsedDocuments } from "./cached-documents.ts";
import { injectCrash, listCrashes } from "./two-slot-crashes.ts";

cacheParsedDocuments();

setDefaultTimeout(250_000);

interface Scenario extends TwoSlotMachineOptions {
  readonly release: ReleaseMetadata;
  /** If set, the new release fails gate B and crashes are injected only from the rollback boot onwards. */
  readonly goesBack?: true;
  /**
   * If set, crashes are injected only from the trial boot onwards, because another scenario covers the earlier calls.
   */
  readonly from?: "trial";
}

const CLAIM = { operatorCA: "pem", fingerprint: "SHA256:ca", atMs: 1, by: "enroll" } as const;
const requester = { kind: "local" } as const;

/** Runs the upgrade scenario. `onCall` receives the number of each call at which a crash may be injected. */
async function runScenario(
  scenario: Scenario,
  onCall: (node: TwoSlotMachine, call: number) => void,
  staged?: TwoSlotMachine,
): Promise<TwoSlotMachine> {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000, ...scenario }, staged);
  const earlierBoots = node.boots - 1;
  node.state.claim.record(CLAIM);
  let calls = 0;
  let isAudited = false;
  node.ails = (release) => {
    if (release !== OLD_RELEASE && !isAudited)
      node.state.audit.add({ atMs: 1, requester, route: "on trial", status: 200, outcome: "done" });
    isAudited ||= release !== OLD_RELEASE;
    return { apiRestarts: scenario.goesBack === true && release !== OLD_RELEASE && node.isK0sUp() ? 5 : 0 };
  };
  const count = (): void => {
    if (node.boots - earlierBoots >= (scenario.goesBack === true ? 3 : scenario.from === "trial" ? 2 : 1))
      onCall(node, (calls += 1));
  };
  node.onCall = count;
  const refusal = staged ? undefined : await node.stage(scenario.release, { kubernetes: true });
  if (refusal === undefined) await node.start();
  node.onCall = undefined;
  node.ails = () => ({});
  if (isAudited && node.state.audit.last().length !== 1) node.violations.push("the audit was rewound");
  return node;
}

const captureState = (node: TwoSlotMachine) => {
  const { rendered, renderVersion, k0sVersion, inputHash } = node.state.baseline.get() ?? {};
  const baseline =
    node.running === OLD_RELEASE ? node.state.baseline.get() : { rendered, renderVersion, k0sVersion, inputHash };
  return {
    files: node.files(),
    baseline: JSON.stringify(baseline),
    datastore: node.host.text(TWO_SLOT_DATASTORE_PATH),
  };
};

type Shapes = ReadonlyMap<string, ReturnType<typeof captureState>>;

function findProblems(node: TwoSlotMachine, shapes: Shapes): readonly string[] {
  const { state, running, disks } = node;
  const [env, last] = [node.env(), state.operations.list().find(({ kind }) => kind === "upgrade")];
  const gateA = last?.steps.find(({ id }) => id === "upgrade:gate-a");
  const invariants = {
    "it is not as its release makes it": Bun.deepEquals(captureState(node), shapes.get(running.digest)),
    "the slot that runs is not the one that boots": env.good === disks.booted && env.try === undefined,
    "the boot menu offers a release that was never good": running !== OLD_RELEASE || env.state.B !== "good",
    "k0s does not run": node.isK0sUp(),
    "k0s started on files of another release": node.k0sStarts.every(
      ({ release, files }) => files === shapes.get(release.digest)?.files,
    ),
    "k0s started before gate A":
      node.k0sStarts.every(({ release }) => release === OLD_RELEASE) || gateA?.state === "done",
    "it stays busy": state.operations.running() === undefined && readTrialRecord(state) === undefined,
    "the operation says something else":
      (running !== OLD_RELEASE) ===
      (last?.phase === "succeeded" ||
        /failed its trial boot but cannot be rolled back/.test(last?.failureReason ?? "")),
    "a copy of the datastore is left":
      running !== OLD_RELEASE || !node.host.paths("/var/lib/k0s/db.").some((path) => !path.includes("failed-trial")),
    "the claim is gone": state.claim.get()?.fingerprint === CLAIM.fingerprint,
  };
  return [...node.violations, ...Object.entries(invariants).flatMap(([problem, isFine]) => (isFine ? [] : [problem]))];
}

/** Tests every crash of a scenario. Ending an operation twice or booting an incomplete slot throws. */
async function runAtEveryCrash(
  scenario: Scenario,
): Promise<{ readonly flaws: readonly string[]; readonly ends: readonly string[] }> {
  const { flaw, ...intactScenario } = scenario;
  const [before, after] = [new TwoSlotMachine(intactScenario), new TwoSlotMachine(intactScenario)];
  await after.upgrade(scenario.release);
  const shapes: Shapes = new Map([before, after].map((node) => [node.running.digest, captureState(node)]));
  expect(captureState(after).files).not.toBe(captureState(before).files);
  const [flaws, ends] = [[] as string[], new Set<string>()];
  const retried = new Set<string>();
  // If no crash is injected during staging, the release is staged only once.
  const staged = scenario.goesBack || scenario.from ? new TwoSlotMachine(intactScenario) : undefined;
  await staged?.stage(scenario.release, { kubernetes: true });
  const crashes = await listCrashes(
    (onCall) => runScenario(intactScenario, onCall, staged),
    (node) => node.running === OLD_RELEASE,
  );
  for (const crash of crashes) {
    const { node, name } = await injectCrash((onCall) => runScenario(scenario, onCall, staged), crash);
    const problems = [...findProblems(node, shapes)];
    ends.add(`${node.last()?.kind} ${node.last()?.phase}`);
    // Retry the upgrade once from each distinct state that a crash leaves.
    const stateKey = JSON.stringify([
      node.env(),
      node.disks.slots,
      node.host.paths("/var/").length,
      node.state.meta.get("releases")?.replaceAll(/"(reason|atMs)":("[^"]*"|\d+)/g, ""),
    ]);
    if (problems.length === 0 && node.running === OLD_RELEASE && retried.size < retried.add(stateKey).size) {
      await node.upgrade(scenario.release, { kubernetes: true, retryFailed: true });
      problems.push(...findProblems(node, shapes), ...(node.running === OLD_RELEASE ? ["the next upgrade fails"] : []));
    }
    if (problems.length > 0)
      flaws.push(`${crash.dies} ${crash.fate} at ${crash.call}, ${name}: ${problems.join("; ")}`);
    if (flaws.length > 0 && flaw !== undefined) break;
  }
  return { flaws, ends: [...ends].toSorted() };
}

test("an upgrade to the next k0s minor version with SQLite survives a crash at any call, from upload to marked good", async () => {
  const { flaws, ends } = await runAtEveryCrash({ release: NEXT_K0S_MINOR_RELEASE });
  expect(flaws).toEqual([]);
  expect(ends).toEqual(
    expect.arrayContaining(["stage failed", "upgrade failed", "upgrade rolled-back", "upgrade succeeded"]),
  );
});

test("an upgrade with etcd, whose slot is marked good before the newer k0s starts, survives a crash at any call", async () => {
  expect((await runAtEveryCrash({ kind: "etcd", release: NEXT_K0S_MINOR_RELEASE, from: "trial" })).flaws).toEqual([]);
});

test("a rollback survives a crash at any call", async () => {
  expect(await runAtEveryCrash({ release: NEXT_K0S_MINOR_RELEASE, goesBack: true })).toEqual({
    flaws: [],
    ends: ["upgrade rolled-back"],
  });
});

test.each([
  ["k0s ignores its hold", "k0s 1.36 meets a datastore of 37"],
  ["GRUB keeps the trial", "it restarts without end"],
] as const)("negative control: the check detects it if %s", async (flaw, problem) => {
  expect((await runAtEveryCrash({ release: NEXT_K0S_MINOR_RELEASE, goesBack: true, flaw })).flaws.join()).toContain(
    problem,
  );
});
