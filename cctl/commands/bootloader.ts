/** Implements `cctl bootloader update`, which installs a boot loader that is waiting for consent or has failed. */
import type { BootloaderAnswer } from "../../api/upgrade.ts";
import { ok } from "../../lib/core/result.ts";
import type { CctlCommand } from "../cli/context.ts";
import { warnIfTunnelIsLost } from "../actions/tunnel-warning.ts";
import { describeBootloader, listUnlockCommands } from "../output/bootloader.ts";
import { escapeControlChars } from "../output/printable.ts";
import { changeNode, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

const PATH = "/v1/bootloader/update";

export const bootloaderUpdateCommand: CctlCommand = {
  words: ["bootloader", "update"],
  operands: "ADDR",
  summary: "Install the running release's boot loader if the update is waiting or has failed",
  example: "cctl bootloader update node1",
  flags: [],
  run: changeNode(async (client, _, context) => {
    const format = (bootloader: BootloaderAnswer): string => formatUpdate(bootloader, client.name);
    // The node updates at once unless that could lock its disks.
    const first = await client.post(PATH, {});
    if (!first.ok || first.value.json.state !== "waiting")
      return withoutQuestion(async () => describeResponse(first, format));
    await warnIfTunnelIsLost(context, client, "bootloader-update");
    return ok({
      text: "",
      warning: formatLockWarning(first.value.json, client.name),
      question: `Update the boot loader of ${client.label}`,
      execute: async () => describeResponse(await client.post(PATH, { acceptPcrChange: true }), format),
    });
  }),
};

function formatUpdate(bootloader: BootloaderAnswer, name: string): string {
  const next = `Next: cctl reboot ${escapeControlChars(name)}, so that no unattended reboot leaves it locked\n`;
  return `boot loader: ${describeBootloader(bootloader)}\n${bootloader.tpmBound === undefined ? "" : next}`;
}

const formatLockWarning = (bootloader: BootloaderAnswer, name: string): string =>
  [
    `The new boot loader may change PCR 7. If it does, the TPM will not unlock ${escapeControlChars(name)} at its next boot.`,
    "You then need the recovery key for each of these commands, which also bind the disks to the TPM again:",
    ...listUnlockCommands(bootloader, name).map((command) => `  ${command}`),
    "",
  ].join("\n");
