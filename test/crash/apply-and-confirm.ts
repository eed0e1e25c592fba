import type { ApplyRequest } from "../../apply/service/model.ts";
import { serveApply } from "../../apply/service/serve.ts";
import { resumeApply } from "../../apply/waiting.ts";
import { MachineDied } from "../support/fake-host.ts";
import type { GateService } from "../support/gate-service.ts";

/** An apply that waits, and its confirmation over a later connection. False where the machine died. */
export async function applyAndConfirm(
  one: GateService,
  change: Pick<ApplyRequest, "text" | "move" | "isInTurn" | "rotate">,
): Promise<boolean> {
  const dependencies = { ...one.dependencies, holdFor: () => new Promise<void>(() => undefined) };
  const request = { requester: { kind: "local" }, ownPatch: false, isDryRun: false, confirmWithinMs: 60_000 } as const;
  try {
    await serveApply(dependencies, { ...request, ...change });
    const told = { word: "confirm", teller: { connection: 2, isOfNewCa: false } } as const;
    await resumeApply(dependencies, one.state().operations.running()?.id ?? "", told);
    return true;
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    return false;
  }
}
