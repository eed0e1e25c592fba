import type { ApplyRequest } from "../../apply/service/model.ts";
import { serveApply } from "../../apply/service/serve.ts";
import { resumeApply } from "../../apply/waiting.ts";
import { MachineDied } from "../support/fake-host.ts";
import type { GateService } from "../support/gate-service.ts";

/**
 * Runs an apply that needs confirmation and confirms it over a later connection. Returns false if the simulated machine
 * died.
 */
export async function applyAndConfirm(
  service: GateService,
  change: Pick<ApplyRequest, "text" | "move" | "isInTurn" | "rotate">,
): Promise<boolean> {
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => undefined) };
  const request = { requester: { kind: "local" }, ownPatch: false, isDryRun: false, confirmWithinMs: 60_000 } as const;
  try {
    await serveApply(dependencies, { ...request, ...change });
    const confirmation = { word: "confirm", teller: { connection: 2, isOfNewCa: false } } as const;
    await resumeApply(dependencies, service.state().operations.running()?.id ?? "", confirmation);
    return true;
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    return false;
  }
}
