/** The rules that every storage plan must follow. A plan with no violations stays within its document's consent. */
import type { Document } from "../../config/document.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { StepBase, StepExecutor } from "../../lib/core/step.ts";
import type { InstallStep } from "../../provision/install/model.ts";
import { storageStepExecutors } from "../../provision/storage/run-steps.ts";
import { createInstallExecutors } from "../../provision/install/run-steps.ts";
import type { StorageStep } from "../../provision/storage/entry-plan.ts";
import type { EarlierRunState } from "./consent.ts";
import { computeDiskConsent, isProtectedDisk } from "./consent.ts";
import { findDisksTouchedBySteps } from "./touched.ts";

const install = createInstallExecutors({
  isComplete: async () => ({ ok: true, value: true }),
  copy: async () => ({ ok: true, value: undefined }),
});

const executors = { ...install, ...storageStepExecutors } as unknown as Readonly<
  Record<string, StepExecutor<StepBase>>
>;

export function getStepCommands(step: StepBase): readonly (readonly string[])[] {
  const executor = executors[step.kind];
  if (executor === undefined) throw new Error(`no executor for ${step.kind}`);
  return executor.argv(step);
}

/** These kinds of step destroy the previous contents of their device. */
const destructiveKinds = new Set<(StorageStep | InstallStep)["kind"] | "luks:format">([
  "disk:wipe",
  "disk:filesystem",
  "raid:create",
  "luks:format",
  "install:partition",
]);

const normalizeUuid = (uuid: string): string => uuid.toLowerCase().replace(/[^0-9a-f]/g, "");

export function findConsentViolations(
  steps: readonly StepBase[],
  document: Pick<Document, "disks" | "raid" | "luks"> & Pick<Partial<Document>, "install">,
  inventory: DiskInventory,
  memory: EarlierRunState,
): readonly string[] {
  const violations: string[] = [];
  const { touch, destroy, kept } = computeDiskConsent(document, inventory, memory);
  const protectedDisks = new Set(inventory.disks.filter(isProtectedDisk).map((disk) => disk.path));
  const holdsOurOwn = (path: string): boolean =>
    inventory.disks.some(
      (disk) =>
        disk.path === path &&
        disk.signatures.length > 0 &&
        disk.signatures.every(
          ({ type, uuid = "" }) => /^(crypto_LUKS|linux_raid_member)$/.test(type) && kept.has(normalizeUuid(uuid)),
        ),
    );
  const inner = new Map(
    inventory.arrays.flatMap(({ uuid, filesystemUuid }) =>
      filesystemUuid === undefined ? [] : [[normalizeUuid(uuid), normalizeUuid(filesystemUuid)] as const],
    ),
  );
  for (const { step, disks, destroys, strays } of findDisksTouchedBySteps(steps, getStepCommands, inventory)) {
    violations.push(...strays);
    for (const disk of disks) {
      if (!touch.has(disk)) violations.push(`${step.id} touches ${disk}, which the document does not name`);
      if (protectedDisks.has(disk))
        violations.push(`${step.id} touches ${disk}, which is in use, the medium or the system's`);
    }
    for (const { wwn, serial, byPath } of step.destroys ?? [])
      if (wwn === undefined && serial === undefined && byPath === undefined)
        violations.push(`${step.id} destroys a disk that nothing tells from another`);
    const isDestroying = destructiveKinds.has(step.kind as StorageStep["kind"]);
    if (!isDestroying) {
      if ((step.destroys ?? []).length > 0) violations.push(`${step.id} destroys, as a step of ${step.kind}`);
      continue;
    }
    const touchedDisks = [...disks].toSorted().join();
    if (touchedDisks === "" || touchedDisks !== [...destroys].toSorted().join())
      violations.push(`${step.id} works on ${touchedDisks}, but says that ${[...destroys].join()} is lost`);
    const path = (step as { readonly device?: { readonly path: string } }).device?.path ?? "";
    const array = /md-uuid-(.*)$/.exec(path)?.[1];
    // Creating a filesystem inside one of the node's arrays does not destroy the array.
    if (array !== undefined && kept.has(normalizeUuid(array))) {
      if (kept.has(inner.get(normalizeUuid(array)) ?? "")) violations.push(`${step.id} makes a kept filesystem again`);
      continue;
    }
    // Creating a filesystem inside one of the node's volumes also keeps the LUKS header and any array below it.
    const isInVolume = path.startsWith("/dev/mapper/corium-luks-");
    for (const disk of destroys)
      if (!destroy.has(disk) && !(isInVolume && holdsOurOwn(disk)))
        violations.push(`${step.id} destroys ${disk} without the document's consent`);
  }
  return violations;
}
