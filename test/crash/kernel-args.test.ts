// budget: 400 s
/**
 * Crashes a change of kernel arguments at every host call. The node must end on a complete slot with either the old or
 * the new arguments, its status must say which, and a later change must succeed.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { decodeSlotEnv, otherSlot } from "../../boot/bootenv.ts";
import { readTrialRecord } from "../../supervisor/upgrade/records.ts";
import { NEW_RELEASE, sampleRelease, TwoSlotMachine, type TwoSlotMachineOptions } from "../support/two-slots.ts";
import { injectCrash, listCrashes, type ScenarioRunner } from "./two-slot-crashes.ts";

setDefaultTimeout(250_000);

const ARGUMENT = "pcie_aspm=off";

interface Scenario extends TwoSlotMachineOptions {
  /** If set, the other slot holds a staged release instead of the previous one. */
  readonly isStaged?: true;
  /** If set, the kernel panics with the new argument. */
  readonly panics?: true;
}

async function createRunner(scenario: Scenario): Promise<ScenarioRunner> {
  const options = { leastSleepMs: 60_000, ...scenario };
  const upgraded = new TwoSlotMachine(options);
  await upgraded.upgrade(NEW_RELEASE);
  if (scenario.isStaged === true) await upgraded.stage(sampleRelease("1.2.0"));
  upgraded.applyKernelArgs([ARGUMENT]);
  return async (onCall) => {
    const node = new TwoSlotMachine(options, upgraded);
    node.ails = () => ({ panics: scenario.panics === true && node.disks.bootedArgs().includes(ARGUMENT) });
    let calls = 0;
    node.onCall = () => onCall(node, (calls += 1));
    await node.start("kernelArgs");
    node.onCall = undefined;
    node.ails = () => ({});
    return node;
  };
}

async function findProblems(node: TwoSlotMachine): Promise<readonly string[]> {
  const { state, disks } = node;
  const status = await node.service().status();
  if (!status.ok) return [status.error.message];
  const { kernelArgs, failed, previous, target } = status.value;
  const [env, other] = [node.env(), disks.slots[otherSlot(disks.booted)]];
  const hasArgument = disks.bootedArgs().includes(ARGUMENT);
  const last = state.operations.list().find(({ steps }) => steps.some(({ id }) => id === "upgrade:copy"));
  const otherDigest = decodeSlotEnv(other.env ?? "")?.rootHash;
  const isOtherComplete = otherDigest !== undefined && otherDigest === other.root?.digest && !other.hasNoBootFiles;
  const listed = previous ?? target;
  const invariants = {
    "the release changed or is blamed": node.running.digest === NEW_RELEASE.digest && failed.length === 0,
    "the running slot is not the default one": env.good === disks.booted && env.try === undefined,
    "the boot menu offers an incomplete slot": env.state[otherSlot(disks.booted)] !== "good" || isOtherComplete,
    "the status lists an overwritten release":
      listed === undefined || (isOtherComplete && listed.digest === otherDigest),
    "the status is wrong about the arguments": (kernelArgs?.pending === undefined) === hasArgument,
    "the operation is wrong about the outcome": (last?.phase === "succeeded") === hasArgument,
    "k0s does not run": node.isK0sUp(),
    "the node stays busy": state.operations.running() === undefined && readTrialRecord(state) === undefined,
  };
  return [...node.violations, ...Object.entries(invariants).flatMap(([problem, holds]) => (holds ? [] : [problem]))];
}

test.each([
  [{}, ["failed", "rolled-back", "succeeded"]],
  [{ isMirrored: true, isStaged: true, panics: true }, ["failed", "rolled-back"]],
] as const)("a change of kernel arguments survives a crash at any call (%j)", async (scenario, expectedPhases) => {
  const run = await createRunner(scenario);
  const [flaws, phases, retried] = [[] as string[], new Set<string | undefined>(), new Set<string>()];
  for (const crash of await listCrashes(run, (node) => node.disks.booted === "B")) {
    const { node, name } = await injectCrash(run, crash);
    const problems = [...(await findProblems(node))];
    if (node.last()?.steps[0]?.id === "upgrade:copy") phases.add(node.last()?.phase);
    // Retry once from each distinct state that a crash leaves.
    const stateKey = JSON.stringify([node.env(), node.disks.slots, node.last()?.phase]);
    if (problems.length === 0 && retried.size < retried.add(stateKey).size) {
      await node.start("kernelArgs");
      problems.push(...(await findProblems(node)));
      if (!node.disks.bootedArgs().includes(ARGUMENT)) problems.push("the next change fails");
    }
    if (problems.length > 0)
      flaws.push(`${crash.dies} ${crash.fate} at ${crash.call}, ${name}: ${problems.join("; ")}`);
  }
  expect(flaws).toEqual([]);
  expect(phases).toEqual(new Set(expectedPhases));
});
