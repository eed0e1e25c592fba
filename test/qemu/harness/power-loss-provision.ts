/** Checks that the disks are in an acceptable state after a power loss while the first boot was creating storage. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Document } from "../../../config/document.ts";
import { formatFinding } from "../../../lib/core/finding.ts";
import { planStorage } from "../../../provision/storage/plan.ts";
import type { StepIntent } from "../../../state/model.ts";
import { openState } from "../../../state/open.ts";
import {
  checkImageDatabase,
  checkExt4,
  type ReplayedDisk,
  readExt4Label,
  extractExt4File,
  viewMirrorMemberData,
  readInventoryOrThrow,
  createHostWithDiskImages,
  viewSystemPartition,
} from "./power-loss-disk.ts";
import { checkOncePerContent } from "./power-loss-install.ts";
import type { DiskImageView } from "./replayed-image.ts";

export interface InterruptedProvisionCheck {
  /** The IDs of the steps that the next run would execute. */
  readonly steps: readonly string[];
  readonly problems: readonly string[];
  readonly hasMarker: boolean;
}

export interface ReplayedMachineDisks {
  readonly system: DiskImageView;
  readonly data: readonly ReplayedDisk[];
}

export async function checkInterruptedProvision(
  { system, data }: ReplayedMachineDisks,
  document: Pick<Document, "role" | "disks" | "raid" | "luks">,
  directory: string,
): Promise<InterruptedProvisionCheck> {
  const state = viewSystemPartition(system, "state");
  const image = join(directory, "state.raw");
  mkdirSync(directory, { recursive: true });
  const damage = checkExt4(state, image);
  if (damage.length > 0) return { steps: [], problems: damage, hasMarker: false };
  const integrity = checkImageDatabase(image, directory);
  if (integrity !== "ok") return { steps: [], problems: [`corium.db: ${integrity}`], hasMarker: false };
  const marker = join(directory, "bootstrapped");
  const hasMarker = extractExt4File(image, "/bootstrapped", marker) !== undefined;
  const opened = openState({ database: join(directory, "corium.db"), marker });
  if (!opened.ok) return { steps: [], problems: [`${opened.error.code}: ${opened.error.message}`], hasMarker };
  const intents = opened.value.journal.intents();
  const owned = opened.value.owned.list();
  opened.value.close();

  const inventory = await readInventoryOrThrow(createHostWithDiskImages(data, directory));
  let uuidCount = 0;
  const uuid = (): string => `00000000-0000-4000-8000-${String((uuidCount += 1)).padStart(12, "0")}`;
  const plan = planStorage({ document, inventory, owned, intents, uuid });
  const problems = plan.findings.filter(({ severity }) => severity === "error").map(formatFinding);
  problems.push(...checkIntentsHonored(intents, JSON.stringify(plan.steps)));
  if (hasMarker && intents.some(({ closedAtMs }) => closedAtMs === undefined))
    problems.push("in service, but an intent is open");
  for (const { serial, view } of data)
    problems.push(...checkOncePerContent(view, () => checkMember(serial, view, directory)));
  return { steps: plan.steps.map(({ id }) => id), problems, hasMarker };
}

/** Checks that started steps resume with their original UUIDs, and that finished steps are not repeated. */
function checkIntentsHonored(intents: readonly StepIntent[], steps: string): readonly string[] {
  return intents.flatMap(({ stepId, step, closedAtMs }) => {
    const { uuid } = step as { readonly uuid?: string };
    if (uuid === undefined) return [];
    if (!steps.includes(uuid)) return [`${stepId}: ${uuid} is chosen anew`];
    const isAgain = new RegExp(`"id":"${stepId}"`).test(steps);
    return closedAtMs !== undefined && isAgain ? [`${stepId} is finished, and would be done again`] : [];
  });
}

/** A filesystem that has its label counts as complete, so it must pass e2fsck. */
function checkMember(serial: string, disk: DiskImageView, directory: string): readonly string[] {
  const inside = viewMirrorMemberData(disk);
  if (readExt4Label(inside) !== "corium-data") return [];
  return checkExt4(inside, join(directory, "member.raw")).map((problem) => `${serial}: ${problem}`);
}
