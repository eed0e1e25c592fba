/**
 * Renders a text report of what the planners do with each disk of a machine, as a data disk and as an installation
 * target, with and without `wipe`.
 */
import type { DeviceRef, DeviceSelector } from "../../config/document.ts";
import { describeDiskContent, describeDisk } from "../../disks/describe.ts";
import { checkDiskUsability, resolveDiskRef } from "../../disks/select.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { StepBase } from "../../lib/core/step.ts";
import { planInstall } from "../../provision/install/plan.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { createSequentialUuidGenerator, makeRaid1Spec, makeDiskSpec, makeStorageDocument } from "./machines.ts";

const image = { directory: "/run/medium/corium", rootBytes: 200 << 20, rootHash: "ab".repeat(32), hashOffsetBytes: 1 };

/** The report shows only the first disks, which keeps it short for a machine with 300 of them. */
const MAX_SHOWN = 12;

interface PlanOutcome {
  readonly steps: readonly StepBase[];
  readonly findings: readonly Finding[];
}

export const planDataDiskOn = (inventory: DiskInventory, device: DeviceRef, wipe: boolean): PlanOutcome =>
  planStorage({
    document: makeStorageDocument({ disks: [makeDiskSpec({ device, wipe })] }),
    inventory,
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
  });

export const planInstallOn = (
  inventory: DiskInventory,
  disk: DeviceRef,
  wipe: boolean,
  mirror?: DeviceRef,
): PlanOutcome =>
  planInstall({
    document: { install: { disk, wipe, ...(mirror === undefined ? {} : { mirror }) } },
    documentSha256: "cd".repeat(32),
    inventory,
    image,
    version: "1.0.0",
    args: "",
    uuid: createSequentialUuidGenerator(),
    intents: [],
  });

const planMirrorOn = (inventory: DiskInventory, disks: readonly Disk[], wipe: boolean): PlanOutcome =>
  planStorage({
    document: makeStorageDocument({ raid: [makeRaid1Spec({ devices: disks.map((disk) => disk.path), wipe })] }),
    inventory,
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
  });

const errorsOf = ({ findings }: PlanOutcome): readonly Finding[] =>
  findings.filter((each) => each.severity === "error");

function formatOutcome(result: PlanOutcome, reported: Set<string>): string {
  const errors = errorsOf(result);
  const warnings = result.findings.filter(({ severity, code }) => severity === "warning" && code !== "kernel-name");
  const warningCodes = warnings.map(({ code }) => ` (${code})`).join("");
  if (errors.length === 0) return result.steps.map((step) => step.id).join(", ") + warningCodes;
  // Print each message once, because a data disk and an installation are refused with the same text.
  const fresh = errors.filter(({ message }) => !reported.has(message));
  for (const { message } of fresh) reported.add(message);
  const codes = `refused: ${errors.map(({ code }) => code).join(", ")}${warningCodes}`;
  // From the list of all disks, keep only the line that explains why the named disk was not accepted.
  const reasons = fresh.flatMap(({ message, details = [] }) => {
    const own = details.filter((line) => line.startsWith(`${message.replace("no usable disk matches ", "")} `));
    return [message, ...own.map((line) => `  ${line}`)];
  });
  return [codes, ...reasons.map((line) => `      ${line}`)].join("\n");
}

function formatDiskReport(disk: Disk, inventory: DiskInventory): string {
  const { identity, bus, type, logicalSectorBytes, physicalSectorBytes, users } = disk;
  const reported = new Set<string>();
  const attributes = [
    `${bus} ${type}`,
    `${disk.sizeBytes} bytes`,
    `sectors ${logicalSectorBytes}/${physicalSectorBytes}`,
    ...(identity.wwn === undefined ? [] : [`wwn ${identity.wwn}`]),
    ...(disk.isRemovable ? ["removable"] : []),
    ...(disk.isReadOnly ? ["read-only"] : []),
    ...(disk.isSystemDisk ? ["system disk"] : []),
    ...(disk.isBootMedium ? ["boot medium"] : []),
  ];
  return [
    describeDisk(disk),
    `  ${attributes.join(", ")}`,
    `  links: ${disk.links.length === 0 ? "none" : disk.links.join(" ")}`,
    `  holds: ${describeDiskContent(disk) || "nothing"}`,
    ...(users.length === 0
      ? []
      : [`  users: ${users.map(({ kind, name, isBusy }) => `${kind} ${name}${isBusy ? "" : " (idle)"}`).join(", ")}`]),
    `  to the console: ${checkDiskUsability(disk, inventory).reason}`,
    `  claim: ${formatOutcome(planDataDiskOn(inventory, disk.path, false), reported)}`,
    `  claim, wipe: ${formatOutcome(planDataDiskOn(inventory, disk.path, true), reported)}`,
    `  install: ${formatOutcome(planInstallOn(inventory, disk.path, false), reported)}`,
    `  install, wipe: ${formatOutcome(planInstallOn(inventory, disk.path, true), reported)}`,
  ].join("\n");
}

/** Builds sample selectors from the type, bus, model and size of the machine's disks. */
export function listSampleSelectors({ disks }: DiskInventory): readonly DeviceSelector[] {
  const all: DeviceSelector[] = disks.flatMap(({ identity, type, bus, sizeBytes }) => [
    { type },
    ...(bus === "other" ? [] : [{ bus }]),
    ...(identity.model === undefined ? [] : [{ model: `${identity.model.split(" ")[0]}*` }]),
    { minSize: `${Math.floor(sizeBytes / 2 ** 20)}MiB` },
  ]);
  return [...new Map(all.map((each) => [JSON.stringify(each), each])).values()].slice(0, MAX_SHOWN);
}

function formatSelection(selector: DeviceSelector, inventory: DiskInventory): string {
  const found = resolveDiskRef(selector, inventory);
  return `${JSON.stringify(selector)}: ${found.ok ? found.value.path : `${found.error.code}, ${found.error.message}`}`;
}

export function renderPlanningReport(about: string, inventory: DiskInventory): string {
  const { disks, arrays, unknown } = inventory;
  const shown = disks.slice(0, MAX_SHOWN);
  const pairs = shown.slice(0, -1).map((disk, index) => [disk, shown[index + 1] ?? disk] as const);
  const foreign = arrays.slice(0, MAX_SHOWN).map(({ uuid, name, level, path, memberPaths, expectedMembers }) => {
    const state = path === undefined ? "not running" : `runs as ${path}`;
    return `${name ?? "no name"}, ${level ?? "no level"}, ${uuid}, ${state}: ${memberPaths.join(", ")} of ${expectedMembers ?? "unknown"}`;
  });
  const more = disks.length > shown.length ? [`… and ${disks.length - shown.length} more`] : [];
  const sections = [
    ...shown.map((disk) => formatDiskReport(disk, inventory)),
    ...more,
    ...(foreign.length === 0 ? [] : [["arrays", ...foreign.map((line) => `  ${line}`)].join("\n")]),
    ...(unknown.length === 0 ? [] : [["could not be read", ...unknown.map((line) => `  ${line}`)].join("\n")]),
    ["selectors", ...listSampleSelectors(inventory).map((each) => `  ${formatSelection(each, inventory)}`)].join("\n"),
    ...(pairs.length === 0
      ? []
      : [
          [
            "mirrors of neighbours, wipe",
            ...pairs.map((pair) => {
              const reported = new Set(errorsOf(planMirrorOn(inventory, pair, true)).map(({ message }) => message));
              return `  ${pair.map(({ path }) => path).join(" ")}: ${formatOutcome(planMirrorOn(inventory, pair, true), reported)}`;
            }),
            "a mirrored system on neighbours, wipe",
            ...pairs.map(([first, second]) => {
              const result = planInstallOn(inventory, first.path, true, second.path);
              const reported = new Set(errorsOf(result).map(({ message }) => message));
              return `  ${first.path} ${second.path}: ${formatOutcome(result, reported)}`;
            }),
          ].join("\n"),
        ]),
  ];
  return `${about}\n\n${sections.join("\n\n")}\n`;
}
