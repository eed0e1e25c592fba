/**
 * Puts the system disks first in the UEFI boot order. Corium changes only the entries that carry its label; all others
 * keep their relative order.
 */
import { checkExitStatus, ONE_MINUTE_MS } from "../../disks/tool.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { HOST_ARCHITECTURE } from "../../lib/core/architecture.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { SYSTEM_PARTITIONS } from "../layout.ts";
import { removableMediaPathOf } from "../loader-files.ts";
import { parseEfibootmgr, type UefiBootEntry, type UefiBootMenu } from "./parse.ts";

type FirmwareHost = Pick<Host, "exec" | "files">;

export interface BootableDisk {
  readonly path: string;
  readonly espPartUuid: string;
}

export interface UefiRegistration {
  /** The disks in the order in which the firmware should try them. */
  readonly disks: readonly BootableDisk[];
  /**
   * Removes Corium's entries for partitions that no longer exist. A renewal must not, because a mirror disk that is
   * unplugged may return.
   */
  readonly removesStaleEntries: boolean;
}

const LABEL = "Corium";
/** Shim is at the removable-media path, so the disk also boots on firmware that has lost the entry. */
const LOADER_PATH = `/EFI/${removableMediaPathOf(HOST_ARCHITECTURE)}`.replaceAll("/", "\\");
const ESP_NUMBER = SYSTEM_PARTITIONS.find(({ role }) => role === "esp")?.number ?? 2;

/** Returns true if the machine was booted by UEFI. Only then does the kernel create /sys/firmware/efi. */
export async function isUefiBoot(host: Pick<Host, "files">): Promise<boolean> {
  const efi = await host.files.stat("/sys/firmware/efi");
  return efi.ok && efi.value !== null;
}

/**
 * Gives each disk one boot entry at the start of the boot order, and returns whether anything had to be written. It does
 * nothing under a BIOS. Callers report an error as a warning, because the disks are bootable without an entry.
 */
export async function registerUefiBootEntries(
  host: FirmwareHost,
  registration: UefiRegistration,
): Promise<Result<boolean, AppError>> {
  if (!(await isUefiBoot(host))) return ok(false);
  const updated = await updateBootMenu(host, registration);
  if (updated.ok) return updated;
  const paths = registration.disks.map(({ path }) => path).join(" and ");
  return fail("uefi-entry", `failed to put ${paths} first in the UEFI boot order: ${updated.error.message}`, {
    hint: "if the machine does not boot Corium, move the system disk to the top of the boot order in the firmware setup",
  });
}

async function updateBootMenu(host: FirmwareHost, registration: UefiRegistration): Promise<Result<boolean, AppError>> {
  const { disks } = registration;
  const before = await runEfibootmgr(host);
  if (!before.ok) return before;
  // Deleting comes first, because it frees space in a full variable store.
  const unwanted = await listUnwantedEntries(host, before.value, registration);
  const missing = disks.filter((disk) => findEntry(before.value, disk) === undefined);
  const changes = [...unwanted.map(deleteArguments), ...missing.map(createArguments)];
  if (changes.length === 0 && areDisksFirst(before.value, disks)) return ok(false);
  for (const change of changes) {
    const changed = await runEfibootmgr(host, change);
    if (!changed.ok) return changed;
  }
  const menu = await runEfibootmgr(host);
  if (!menu.ok) return menu;
  const first = disks.flatMap((disk) => findEntry(menu.value, disk)?.number ?? []);
  if (first.length < disks.length) return fail("uefi-entry", "the firmware did not keep the new boot entry");
  // efibootmgr refuses an order that names an entry that does not exist, and some firmware leaves such numbers behind.
  const others = menu.value.order.filter((number) => menu.value.entries.some((entry) => entry.number === number));
  const ordered = await runEfibootmgr(host, ["--bootorder", [...new Set([...first, ...others])].join(",")]);
  const after = ordered.ok ? await runEfibootmgr(host) : ordered;
  if (!after.ok) return after;
  return areDisksFirst(after.value, disks) ? ok(true) : fail("uefi-entry", "the firmware did not keep the new order");
}

const findEntry = ({ entries }: UefiBootMenu, { espPartUuid }: BootableDisk): UefiBootEntry | undefined =>
  entries.find(({ label, isActive, partUuid }) => label === LABEL && isActive && partUuid === espPartUuid);

const areDisksFirst = (menu: UefiBootMenu, disks: readonly BootableDisk[]): boolean =>
  disks.every((disk, index) => index < menu.order.length && menu.order[index] === findEntry(menu, disk)?.number);

/** Lists Corium's duplicate, inactive and stale entries. Another installation in the machine keeps its entry. */
async function listUnwantedEntries(
  host: FirmwareHost,
  menu: UefiBootMenu,
  { disks, removesStaleEntries }: UefiRegistration,
): Promise<readonly UefiBootEntry[]> {
  const present = await host.files.list("/dev/disk/by-partuuid");
  return menu.entries.filter((entry) => {
    if (entry.label !== LABEL) return false;
    const disk = disks.find(({ espPartUuid }) => espPartUuid === entry.partUuid);
    if (disk !== undefined) return entry !== findEntry(menu, disk);
    // Some firmware keeps the entry of a vanished partition and replaces its path with a placeholder.
    return removesStaleEntries && present.ok && !present.value.includes(entry.partUuid ?? "");
  });
}

const deleteArguments = ({ number }: UefiBootEntry): readonly string[] => ["--bootnum", number, "--delete-bootnum"];

const createArguments = ({ path }: BootableDisk): readonly string[] => [
  "--create",
  "--disk",
  path,
  "--part",
  String(ESP_NUMBER),
  "--label",
  LABEL,
  "--loader",
  LOADER_PATH,
];

async function runEfibootmgr(
  host: FirmwareHost,
  args: readonly string[] = [],
): Promise<Result<UefiBootMenu, AppError>> {
  const result = await host.exec({ argv: ["efibootmgr", ...args], timeoutMs: ONE_MINUTE_MS });
  const checked = checkExitStatus(result);
  return checked.ok ? ok(parseEfibootmgr(result.stdout)) : checked;
}
