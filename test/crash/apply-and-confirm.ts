import type { ApplyRequest } from "../../apply/service/model.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { MachineDied } from "../support/fake-host.ts";
import type { ApplyTestNode } from "../support/apply-test-node.ts";

/**
 * Runs an apply that needs confirmation and confirms it over a later connection. Returns false if the simulated machine
 * died.
 */
export async function applyAndConfirm(
  service: ApplyTestNode,
  change: Pick<ApplyRequest, "text" | "mode" | "isRollingStep" | "rotate">,
): Promise<boolean> {
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => undefined) };
  const request = {
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: false,
    confirmWithinMs: 60_000,
  } as const;
  try {
    await handleApplyRequest(dependencies, { ...request, ...change });
    const confirmation = { word: "confirm", decidedBy: { connection: 2, isFromNewCa: false } } as const;
    await confirmOrCancelApply(dependencies, service.state().operations.running()?.id ?? "", confirmation);
    return true;
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    return false;
  }
}
