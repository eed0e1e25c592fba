/** Plans what happens to the data of the add-ons and stacks that the file changes. */
import { appError } from "../../../lib/core/app-error.ts";
import { discoverApplications } from "../../applications/discover.ts";
import type { ApplicationPlan } from "../../applications/model.ts";
import { checkRollback } from "../../applications/roll-back.ts";
import type { PlannedMachine } from "../model.ts";
import { listStayingControllers } from "../plan/lint.ts";
import type { ApplySession } from "../session.ts";

export async function inspectApplications(
  { context, request, volumeData }: ApplySession,
  machines: readonly PlannedMachine[],
): Promise<readonly ApplicationPlan[]> {
  const controllers = listStayingControllers({ machines });
  // After an interrupted change, only some controllers may still have the old settings.
  const controller = controllers.find(({ action }) => action === "change") ?? controllers[0];
  if (controller?.current === undefined) {
    const problems = [appError("not-in-service", "--rollback-data needs a controller that is in service")];
    return [...request.rollBackData].map((name) => ({ name, notes: [], volumes: [], problems }));
  }
  const plans = await discoverApplications(context, {
    controllers,
    current: controller.current.document,
    next: controller.document,
    answers: controllers.flatMap(({ answer }) => answer ?? []),
    documents: machines.map(({ current, document }) => ({ current: current?.document, next: document })),
    skipsBackup: request.skipsBackup === true,
    isRestoring: request.restore !== undefined,
    rollBack: request.rollBackData,
    findMachine: (node) => machines.find(({ status }) => status.bootstrapped && status.hostname.toLowerCase() === node),
  });
  const checked: ApplicationPlan[] = [];
  for (const plan of plans)
    checked.push(await checkRollback({ context, controllers }, plan, { command: request.command, volumeData }));
  return checked;
}
