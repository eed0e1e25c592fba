/** Formats the state of a node's boot loader, for `cctl status` and `cctl bootloader update`. */
import type { BootloaderAnswer } from "../../api/upgrade.ts";
import type { LabeledRow } from "../../lib/core/columns.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

const STATES: Readonly<Record<string, string>> = {
  current: "up to date",
  updated: "updated, starts at the next boot",
  newer: "newer than that of the running release, and kept",
  waiting: "update is waiting, because the TPM may refuse to unlock the disks afterward",
  failed: "update failed",
} satisfies Record<BootloaderAnswer["state"], string>;

export const describeBootloader = ({ state, message }: BootloaderAnswer): string =>
  escapeControlChars(`${STATES[state] ?? state}${message === undefined ? "" : `: ${message}`}`);

/** Lists the commands that unlock the node and bind it to the TPM again. */
export const listUnlockCommands = ({ tpmBound }: BootloaderAnswer, localName: string): readonly string[] =>
  [
    ...(tpmBound?.hasSystem === true ? [`cctl luks unlock-system ${localName} --bind-tpm`] : []),
    ...(tpmBound?.volumes ?? []).map((volume) => `cctl luks unlock ${localName} ${volume}`),
  ].map((command) => escapeControlChars(command));

export function formatBootloaderRows(
  bootloader: BootloaderAnswer | undefined,
  paint: Colorizer,
  localName: string,
): readonly LabeledRow[] {
  if (bootloader === undefined || bootloader.state === "current") return [];
  const unlock = bootloader.state === "waiting" ? [] : listUnlockCommands(bootloader, localName);
  const isDue = bootloader.state === "waiting" || bootloader.state === "failed";
  const steps = [
    ...(isDue ? [`run cctl bootloader update ${escapeControlChars(localName)}`] : []),
    ...unlock.map((command) => `if the TPM refuses at the next boot, run ${command}`),
  ];
  const text = describeBootloader(bootloader);
  return [
    ["boot loader", isDue ? paint(text, "yellow") : text],
    ...steps.map((step): LabeledRow => ["", paint(step, "yellow")]),
  ];
}
