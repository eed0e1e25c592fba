/** Ties a document that arrives before the first boot to the plan that its sender saw. */
import type { Document } from "../../config/document.ts";
import { digestDiskSnapshot } from "../../disks/snapshot.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { problem } from "./problem.ts";
import type { ApiServices } from "./services.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

export const STALE_PLAN_RESPONSE = problem(
  412,
  "the node's document or disks have changed since the plan was made, so nothing was applied; review the plan again",
  { reason: "changed-in-between" },
);

/**
 * Identifies what a plan assumes: the node's current document, the new one, and each disk with its contents and fate. It
 * also carries the network interface that the plan chose, so that a port that comes up later cannot change that choice.
 */
export function computePlanConfirmation(
  currentEtag: string | undefined,
  text: string,
  disks: readonly FirstBootDisk[],
  link: string | undefined,
): string {
  const assumed = disks.map(({ field, effect, snapshot }) => [field, effect, digestDiskSnapshot(snapshot)]);
  const digest = sha256Of(JSON.stringify([currentEtag, text, assumed, link])).slice(0, 32);
  return link === undefined ? digest : `${digest}/${link}`;
}

export const findLinkInConfirmation = (confirmation: string | undefined): string | undefined =>
  confirmation?.split("/")[1];

/**
 * Returns the disks that the document selects now. The list is empty if the machine cannot be inspected, and a document
 * that is bound to no disks may erase none. Do not call this while the node is being provisioned.
 */
export async function inspectSelectedDisks(
  { planFirstBoot }: ApiServices,
  document: Document,
  secrets: Readonly<Record<string, string>> = {},
): Promise<readonly FirstBootDisk[]> {
  const { install, disks, raid, luks } = document;
  const selectsDisks = install !== undefined || disks.length + raid.length + luks.length > 0;
  if (planFirstBoot === undefined || !selectsDisks) return [];
  return (await planFirstBoot(document, secrets, { skipsNetworkProbes: true })).disks;
}

export const describeBoundDisks = (disks: readonly FirstBootDisk[]): { readonly boundDisks?: readonly string[] } =>
  disks.length === 0
    ? {}
    : {
        boundDisks: disks.map(
          ({ description, use, effect, needsWipeOwn, content }) =>
            `${description}: ${use}; ${effect === "refused" && needsWipeOwn !== true ? "refused; " : ""}${content === "" ? "blank" : `contains ${content}`}`,
        ),
      };
