/** Builds the parts of a response that tell what a document does to a machine that is not in service yet. */
import type { FirstBootPlan } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { isProvisioning } from "./accept-document.ts";
import { currentEtag } from "./config-etag.ts";
import { computePlanConfirmation } from "./plan-confirmation.ts";
import type { ApiServices } from "./services.ts";
import type { PreviewOptions } from "../first-boot/preview.ts";

interface WithFirstBootPlan {
  readonly firstBoot?: FirstBootPlan;
}

const isInstallMissing = (services: ApiServices, document: Document): boolean =>
  services.install !== undefined && document.install === undefined;

export function describeFirstBootConsequence(services: ApiServices, document: Document): string {
  if (isInstallMissing(services, document)) return "the machine keeps waiting for a document with an install section";
  return document.role === undefined
    ? "the document has no role, so the node keeps waiting for one"
    : `the node takes the role ${document.role} in cluster ${document.cluster.name}`;
}

export async function previewFirstBoot(
  services: ApiServices,
  text: string,
  document: Document,
  secrets: Readonly<Record<string, string>>,
  options: PreviewOptions,
): Promise<WithFirstBootPlan> {
  const { planFirstBoot, install, state } = services;
  if (planFirstBoot === undefined) return {};
  // The ETag is read first, so that a document that arrives during the inspection makes this plan stale.
  const etag = currentEtag(state);
  // Half-written disks would be misreported, and inspecting them could disturb the step that writes them. Bootstrap
  // also reports "running" while it only looks for a document, but it has no operation then.
  const hasStarted = state.operations.running() !== undefined || (await services.bootstrap.state()) === "done";
  if (!hasStarted || !(await isProvisioning(services))) {
    const plan = await planFirstBoot(document, secrets, options);
    const link = plan.network?.mac ?? plan.network?.interface;
    return { firstBoot: { ...plan, confirmation: computePlanConfirmation(etag, text, plan.disks, link) } };
  }
  const isLive = install !== undefined;
  const willInstall = isLive && document.install !== undefined;
  const confirmation = computePlanConfirmation(etag, text, [], undefined);
  return {
    firstBoot: { isLive, willInstall, disks: [], problems: [], warnings: [], isProvisioning: true, confirmation },
  };
}

/** Lists the disks to choose from if a live system was given a document that installs nothing. */
export async function explainMissingInstall(services: ApiServices, document: Document): Promise<WithFirstBootPlan> {
  const { planFirstBoot } = services;
  if (planFirstBoot === undefined || !isInstallMissing(services, document)) return {};
  return { firstBoot: await planFirstBoot(document, {}) };
}
