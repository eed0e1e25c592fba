/** Runs the menu of a locked node on one terminal. Neither the daemon nor the database is available. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { LOCKED_REASON_PATH } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readSystemVolumeHeader, writeResetMarker } from "../../luks/system/header.ts";
import type { SystemVolumeDevices } from "../../luks/system/model.ts";
import { readTpmFacts } from "../../luks/volumes.ts";
import { resumeBoot, unlockSystem } from "../encryption/unlock.ts";
import { type DialogueRequestResult, toLocalResponse } from "./dialogue.ts";
import { createNodeNetworkReader } from "./gather.ts";
import {
  type LockedNodeView,
  type LockedRequest,
  type LockedResponse,
  renderLockedMenu,
  startLockedDialogue,
} from "./locked-dialogue.ts";
import { type DialogueTerminal, runDialogue } from "./run-dialogue.ts";
import { isKeyLike, parseTypedLine } from "./typed-line.ts";
import { renderFullRepaint, renderSerialChanges, renderSerialOutput } from "./writer.ts";

/** The menu usually appears before DHCP has assigned an address. */
const ADDRESS_POLL_MS = 5_000;

export async function runLockedConsole(
  host: Host,
  devices: SystemVolumeDevices,
  terminal: DialogueTerminal,
  signal: AbortSignal,
): Promise<void> {
  const facts = await readLockedNodeFacts(host, devices);
  const readNetwork = createNodeNetworkReader(host);
  const perform = (request: LockedRequest) => execute(host, devices, request);
  let displayed: readonly string[] | undefined;
  while (!signal.aborted) {
    const view = {
      ...facts,
      addresses: (await readNetwork()).addresses.map(({ link, address }) => `${link} ${address}`),
    };
    const lines = renderLockedMenu(view);
    if (lines.join("\n") !== displayed?.join("\n")) await terminal.write(renderMenu(terminal, displayed, lines));
    displayed = lines;
    const line = await terminal.nextLine(ADDRESS_POLL_MS);
    const input = line === undefined ? undefined : parseTypedLine(line);
    if (input === undefined || input.kind === "junk") continue;
    const dialogue = startLockedDialogue(input.kind === "text" ? input.text.toLowerCase() : "", view);
    if (dialogue !== undefined) await runDialogue(terminal, dialogue, { perform, signal });
    if ((input.kind === "text" && isKeyLike(input.text)) || input.kind === "empty" || terminal.isScreen)
      displayed = undefined;
  }
}

function renderMenu(
  { isScreen }: DialogueTerminal,
  displayed: readonly string[] | undefined,
  lines: readonly string[],
): string {
  if (isScreen) return renderFullRepaint(lines);
  return displayed === undefined ? renderSerialOutput(lines) : renderSerialChanges(displayed, lines);
}

async function readLockedNodeFacts(
  host: Host,
  devices: SystemVolumeDevices,
): Promise<Omit<LockedNodeView, "addresses">> {
  const [header, reason, tpm] = await Promise.all([
    readSystemVolumeHeader(host, devices.state),
    host.files.readText(LOCKED_REASON_PATH, { maxBytes: 65_536 }),
    readTpmFacts(host),
  ]);
  const record = header.ok ? header.value.unlockRecord : undefined;
  return {
    name: record?.hostname ?? "corium",
    reason: (reason.ok && reason.value.trim()) || "the TPM did not unlock the system partitions",
    hasUnlockApi: record?.api !== undefined,
    hasTpm2: tpm.versionMajor === 2,
  };
}

async function execute(
  host: Host,
  devices: SystemVolumeDevices,
  request: LockedRequest,
): Promise<DialogueRequestResult<LockedResponse>> {
  switch (request.do) {
    case "unlock": {
      const { key, bindToTpm } = request;
      return toLocalResponse(request, await unlockSystem(host, devices, { key, via: "console", bindToTpm }));
    }
    case "resume":
      return toLocalResponse(request, await resumeBoot(host));
    case "erase": {
      const marked = await writeResetMarker(host, devices.state);
      return toLocalResponse(request, marked.ok ? await shutDown(host, "reboot") : marked);
    }
    case "reboot":
    case "poweroff":
      return toLocalResponse(request, await shutDown(host, request.do));
  }
}

async function shutDown(host: Host, verb: "reboot" | "poweroff"): Promise<Result<void, AppError>> {
  const { exitCode, stderr } = await host.exec({ argv: ["systemctl", "--no-block", verb], timeoutMs: 30_000 });
  return exitCode === 0 ? ok(undefined) : fail("systemd", `systemctl ${verb} failed: ${stderr.trim()}`);
}
