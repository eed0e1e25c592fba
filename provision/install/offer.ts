/**
 * Lists the disks that a live system could install to, with a reason for each one that it cannot use. The operator
 * chooses from this list. These functions are pure.
 */
import type { DeviceRef, Document } from "../../config/document.ts";
import { type Disk, type DiskInventory, getUniqueWwn } from "../../lib/core/disk.ts";
import { describeDiskContent, describeDisk, diskHoldsData } from "../../disks/describe.ts";
import { diskMatchesRef, resolveDiskRef } from "../../disks/select.ts";
import { digestDiskSnapshot, takeDiskSnapshot } from "../../disks/snapshot.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import { lintSystemTpmBinding } from "../../luks/lint.ts";
import type { InstallInput } from "./plan.ts";
import { planInstall } from "./plan.ts";
import { getDiskInstallState } from "./ownership.ts";
import type { InstallOffer, InstallOffersAnswer } from "../../api/wire.ts";

export type InstallOfferInput = Pick<
  InstallInput,
  "inventory" | "image" | "version" | "args" | "intents" | "marks" | "firmware" | "tpm"
>;

/** Evaluates each disk by running the real install planner on it, with every consent given. */
export function listInstallOffers(input: InstallOfferInput, document?: Document): InstallOffersAnswer {
  const { inventory } = input;
  const wiped = document === undefined ? [] : listWipedDataDevices(document);
  const disks = inventory.disks.map((disk): InstallOffer => {
    const isWipedByDocument =
      (diskHoldsData(disk) || disk.users.length > 0) && wiped.some((ref) => diskMatchesRef(ref, disk, inventory));
    return { ...evaluateDisk(disk, input), ...(isWipedByDocument && { isWipedByDocument }) };
  });
  const canMirror = disks.filter(({ ref, isAccepted }) => isAccepted && ref !== undefined).length > 1;
  const canEncrypt = input.tpm !== undefined && !hasErrors(lintSystemTpmBinding(input.tpm));
  const { hiddenDisks } = inventory;
  return { disks, canMirror, ...(canEncrypt && { canEncrypt }), ...(hiddenDisks !== undefined && { hiddenDisks }) };
}

const listWipedDataDevices = ({ disks, luks, raid }: Document): readonly DeviceRef[] => [
  ...[...disks, ...luks].flatMap(({ wipe, device }) => (wipe ? [device] : [])),
  ...raid.flatMap(({ wipe, devices, spares }) => (wipe ? [...devices, ...spares] : [])),
];

function evaluateDisk(disk: Disk, input: InstallOfferInput): InstallOffer {
  const { model, serial, wwn } = disk.identity;
  const ref = findStableReference(disk, input.inventory);
  const problems =
    ref === undefined ? [explainMissingReference(disk, input.inventory)] : installErrors({ disk: ref }, input);
  // Drop the disk's description from each reason, because the offer already names the disk.
  const reasons = problems.map((reason) => reason.replace(`${describeDisk(disk)}: `, ""));
  return {
    path: disk.path,
    sizeBytes: disk.sizeBytes,
    ...(model === undefined ? {} : { model }),
    ...(serial === undefined ? {} : { serial }),
    ...(wwn === undefined ? {} : { wwn }),
    ...(ref === undefined ? {} : { ref }),
    isAccepted: reasons.length === 0,
    consent: getRequiredWipeConsent(disk),
    content: describeDiskContent(disk),
    reason: reasons.join("; "),
    confirmation: digestDiskSnapshot(takeDiskSnapshot(disk)),
  };
}

/** Finds a reference to the disk by serial or WWN, or else by its port. The kernel name is never used. */
function findStableReference(disk: Disk, inventory: DiskInventory): DeviceRef | undefined {
  const [serial, wwn] = [disk.identity.serial, getUniqueWwn(disk.identity)];
  const refs: readonly DeviceRef[] = [
    ...(serial === undefined ? [] : [{ serial }]),
    ...(wwn === undefined ? [] : [{ wwn }]),
    ...disk.links.filter((link) => link.startsWith("/dev/disk/by-path/")),
  ];
  return refs.find((ref) => {
    const found = resolveDiskRef(ref, inventory);
    return found.ok && found.value === disk;
  });
}

function explainMissingReference(disk: Disk, inventory: DiskInventory): string {
  const found = resolveDiskRef(disk.path, inventory);
  if (found.ok) return "the disk has no serial, WWN or by-path link that a document could identify it by";
  const line = found.error.details?.find((each) => each.startsWith(`${disk.path} `)) ?? found.error.message;
  return line.slice(line.lastIndexOf("bytes: ") + (line.includes("bytes: ") ? "bytes: ".length : 1));
}

function installErrors(install: { readonly disk: DeviceRef }, input: InstallOfferInput): string[] {
  return planWithFullConsent(install, input)
    .findings.filter(({ severity }) => severity === "error")
    .map(({ message }) => message);
}

const planWithFullConsent = (install: { readonly disk: DeviceRef }, input: InstallOfferInput) =>
  planInstall({
    ...input,
    document: { install: { ...install, wipe: true } },
    documentSha256: "",
    uuid: () => "00000000-0000-4000-8000-000000000000",
    mayGiveUp: () => true,
  });

export function getRequiredWipeConsent(disk: Disk): InstallOffer["consent"] {
  const installState = getDiskInstallState(disk);
  if (installState === "installed") return "wipe-own";
  return installState === "other" && (diskHoldsData(disk) || disk.users.length > 0) ? "wipe" : "none";
}
