/**
 * Changes a node's kernel arguments through a trial boot. GRUB reads the arguments from the slot that it boots, so the
 * running release is copied to the other slot with the new ones (docs/adr/0607-kernel-arguments.md).
 */
import type { TrialBootBody } from "../../api/upgrade.ts";
import { MAX_SLOT_ARGS_LENGTH, SIGNED_KERNEL_ARGS_PROBLEM, withDocumentKernelArgs } from "../../boot/slot-args.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { beginOperation } from "../../state/runner.ts";
import { failUpgradeOperation, getSettleMs, rebootIntoTrial } from "./begin-trial.ts";
import { copyRunningSlot } from "./copy-slot.ts";
import { readPersistentKernelArgs } from "./inspect.ts";
import type { OsUpgradeStartOptions, UpgradeDependencies, UpgradeStartResult } from "./model.ts";
import { planUpgrade } from "./plan.ts";
import { withReleaseStagedInSlot, writeSlotReleases } from "./records.ts";
import { checkTrialMountsPresent } from "./snapshot.ts";
import { checkDefaultSlotBooted, readNodeSlotState, upgradeBusyFailure } from "./status.ts";
import { UPGRADE_STEPS, UPGRADE_STEPS_WITHOUT_BACKUP } from "./steps.ts";

export async function startKernelArgsTrial(
  ports: UpgradeDependencies,
  request: TrialBootBody & OsUpgradeStartOptions,
): Promise<UpgradeStartResult> {
  const node = await readNodeSlotState(ports);
  if (!node.ok) return node;
  const { booted, other, document, releases } = node.value;
  if (booted.release.signedKernelArgs !== undefined)
    return fail("kernel-args-signed", SIGNED_KERNEL_ARGS_PROBLEM.message, { hint: SIGNED_KERNEL_ARGS_PROBLEM.hint });
  const slotCheck = checkDefaultSlotBooted(node.value, "change the kernel arguments");
  const running = slotCheck.ok ? await readPersistentKernelArgs(ports) : slotCheck;
  if (!running.ok) return running;
  const kernelArgs = withDocumentKernelArgs(running.value, document.node);
  if (kernelArgs === running.value) {
    return fail("already-running", "the node already runs with the kernel arguments of its document", {
      hint: "change node.kernelArgs with `cctl apply` first",
    });
  }
  if (kernelArgs.length > MAX_SLOT_ARGS_LENGTH) {
    const message = `the kernel arguments of the installer and the document have ${kernelArgs.length} characters together, but the limit is ${MAX_SLOT_ARGS_LENGTH}`;
    return fail("too-long", message, { hint: "shorten node.kernelArgs, or remove an installer argument with -NAME" });
  }
  // The snapshot makes this check too, but only after the other slot has been overwritten.
  const mounted = await checkTrialMountsPresent(ports, node.value);
  if (!mounted.ok) return mounted;
  const plan = planUpgrade({
    document,
    from: booted.release,
    to: booted.release,
    overwritten: other.release,
    isOverwrittenStaged: releases.isStaged,
    kernelArgs: { from: running.value, to: kernelArgs, failure: releases.failedKernelArgs },
  });
  if (request.isDryRun) return ok({ plan, ended: Promise.resolve() });
  const steps = [UPGRADE_STEPS.copy, ...UPGRADE_STEPS_WITHOUT_BACKUP];
  const run = beginOperation(ports, "upgrade", request.requester, steps);
  if (!run.ok) return upgradeBusyFailure(run.error);
  const execute = async (): Promise<void> => {
    // The copy is recorded only once it is marked good. It is never a staged release that someone else could start.
    const emptied = withReleaseStagedInSlot(releases, other.slot, undefined);
    const copied = await run.value.step(UPGRADE_STEPS.copy, () => {
      writeSlotReleases(ports.state, emptied);
      return copyRunningSlot(ports, booted, kernelArgs);
    });
    if (!copied.ok) return failUpgradeOperation(run.value, copied.error);
    const to = { slot: other.slot, release: booted.release };
    const parameters = { isRollback: false, from: booted, to, settleMs: getSettleMs(request), kernelArgs };
    return rebootIntoTrial(ports, { ...node.value, releases: emptied }, parameters, run.value);
  };
  return ok({ plan, operation: run.value.id, ended: execute() });
}
