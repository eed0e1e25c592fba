/** Implements `cctl bootloader update`, which installs a boot loader that is waiting for consent or has failed. */
import type { BootloaderAnswer } from "../../api/upgrade.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printResponse } from "../shell/print-response.ts";
import { warnIfTunnelIsLost } from "../actions/tunnel-warning.ts";
import { describeBootloader, listUnlockCommands } from "../output/bootloader.ts";
import { escapeControlChars } from "../output/printable.ts";

const PATH = "/v1/bootloader/update";

export const bootloaderUpdateCommand: CctlCommand = {
  words: ["bootloader", "update"],
  operands: "ADDR",
  summary: "Install the running release's boot loader if the update is waiting or has failed",
  example: "cctl bootloader update node1",
  flags: [],
  run: runBootloaderUpdateCommand,
};

async function runBootloaderUpdateCommand(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const { label, name } = client.value;
  let response = await client.value.post(PATH, {});
  if (!response.ok) return response;
  const first = response.value.json;
  if (first.state === "waiting") {
    context.io.err(formatLockWarning(first, name));
    await warnIfTunnelIsLost(context, client.value, "bootloader-update");
    const agreed = await requireUserConfirmation(context, `Update the boot loader of ${label}`);
    if (!agreed.ok) return agreed;
    response = await client.value.post(PATH, { acceptPcrChange: true });
    if (!response.ok) return response;
  }
  const bootloader = response.value.json;
  const next = `Next: cctl reboot ${escapeControlChars(name)}, so that no unattended reboot leaves it locked\n`;
  printResponse(
    context,
    response.value,
    () => `boot loader: ${describeBootloader(bootloader)}\n${bootloader.tpmBound === undefined ? "" : next}`,
  );
  return ok(cctlExitCodes.done);
}

const formatLockWarning = (bootloader: BootloaderAnswer, name: string): string =>
  [
    `The new boot loader may change PCR 7. If it does, the TPM will not unlock ${escapeControlChars(name)} at its next boot.`,
    "You then need the recovery key for each of these commands, which also bind the disks to the TPM again:",
    ...listUnlockCommands(bootloader, name).map((command) => `  ${command}`),
    "",
  ].join("\n");
