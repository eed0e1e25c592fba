import { deviceComparisonKey, formatDeviceRef, isUnstableDeviceName } from "../values/device.ts";
import type { DeviceRef } from "../document.ts";
import { storageValidationMessages } from "../messages/storage.ts";
import { hasTemplatePlaceholder } from "../findings/paste-artifacts.ts";
import { formatDocumentPath, type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";
import { parseSize } from "../values/size.ts";

interface DiskClaim {
  readonly path: DocumentFieldPath;
  readonly device: DeviceRef;
}

/**
 * Checks that no disk is used twice. This offline check compares paths and selectors; the node repeats it with the real
 * disks.
 */
export function validateNoDiskUsedTwice(context: ValidationRuleContext): void {
  const seen = new Map<string, DiskClaim>();
  const claims = collectClaims(context);
  for (const claim of [...claims].sort((a, b) => (context.later(a.path, b.path) === a.path ? 1 : -1))) {
    if (typeof claim.device === "string") {
      if (isUnstableDeviceName(claim.device))
        context.report(claim.path, storageValidationMessages.unstableDevice(claim.device, isWiped(context, claim)));
    } else {
      checkSizes(context, claim);
      checkTypeMatchesBus(context, claim);
      checkTemplates(context, claim);
    }
    const key = deviceComparisonKey(claim.device);
    const first = seen.get(key);
    if (first === undefined) seen.set(key, claim);
    else
      context.report(
        claim.path,
        storageValidationMessages.claimedTwice(formatDeviceRef(claim.device), formatDocumentPath(first.path)),
      );
  }
}

function checkSizes(context: ValidationRuleContext, { path, device }: DiskClaim): void {
  if (typeof device === "string" || device.minSize === undefined || device.maxSize === undefined) return;
  const [min, max] = [parseSize(device.minSize), parseSize(device.maxSize)];
  if (min === undefined || max === undefined || min <= max) return;
  const at = context.later([...path, "minSize"], [...path, "maxSize"]);
  context.report(at, storageValidationMessages.sizesCross(device.minSize, device.maxSize));
}

/** The disk inventory reports type nvme exactly when the bus is nvme, so the two must agree. */
function checkTypeMatchesBus(context: ValidationRuleContext, { path, device }: DiskClaim): void {
  if (typeof device === "string" || device.bus === undefined || device.type === undefined) return;
  if ((device.bus === "nvme") === (device.type === "nvme")) return;
  const at = context.later([...path, "bus"], [...path, "type"]);
  context.report(at, storageValidationMessages.kindOnBus(device.type, device.bus));
}

/** Refuses an unrendered template in a selector. If it is quoted, YAML accepts it as an ordinary string. */
function checkTemplates(context: ValidationRuleContext, { path, device }: DiskClaim): void {
  for (const [key, value] of Object.entries(device)) {
    if (typeof value === "string" && hasTemplatePlaceholder(value))
      context.report([...path, key], storageValidationMessages.diskTemplate(value));
  }
}

/** Without `wipe`, a node refuses a disk that has data, so a wrong name destroys nothing. */
const isWiped = ({ draft }: ValidationRuleContext, { path }: DiskClaim): boolean =>
  getValueAtPath(draft, [...path.slice(0, path[0] === "install" ? 1 : 2), "wipe"]) === true;

function collectClaims(context: ValidationRuleContext): readonly DiskClaim[] {
  const { install, disks, raid, luks } = context.draft;
  const list = (path: DocumentFieldPath, devices: readonly unknown[] | undefined): readonly DiskClaim[] =>
    definedEntriesWithIndex(devices).map(([index, device]) => ({
      path: [...path, index],
      device: device as DeviceRef,
    }));
  const one = (path: DocumentFieldPath, device: unknown): readonly DiskClaim[] =>
    device === undefined ? [] : [{ path, device: device as DeviceRef }];
  const all = [
    ...one(["install", "disk"], install?.disk),
    ...one(["install", "mirror"], install?.mirror),
    ...definedEntriesWithIndex(disks).flatMap(([index, disk]) => one(["disks", index, "device"], disk.device)),
    ...definedEntriesWithIndex(raid).flatMap(([index, array]) => [
      ...list(["raid", index, "devices"], array.devices),
      ...list(["raid", index, "spares"], array.spares),
    ]),
    ...definedEntriesWithIndex(luks).flatMap(([index, volume]) => one(["luks", index, "device"], volume.device)),
  ];
  return all.filter(({ path }) => context.isValidAt(path));
}
