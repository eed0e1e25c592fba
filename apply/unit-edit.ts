/** Edits the command in the k0s unit, which is not rendered from the document. */
import type { Document } from "../config/document.ts";
import { kubeletNodeIps } from "../k0s/addresses.ts";
import { k0sUnitNameOf } from "../k0s/argv.ts";
import { parseK0sUnitCommand } from "../k0s/parse.ts";
import { k0sUnitFilePath } from "../k0s/paths.ts";
import { replaceUnitCommand, withKubeletNodeIps } from "../k0s/unit.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { FileEdit } from "./file-edit.ts";

type UnitCommand = Parameters<typeof replaceUnitCommand>[1];

/** If `earlier` has an edit of the unit, the new edit builds on it. */
export async function editK0sUnit(
  host: Host,
  running: Document,
  change: (command: UnitCommand) => UnitCommand,
  earlier: readonly FileEdit[] = [],
): Promise<Result<FileEdit, AppError>> {
  const path = k0sUnitFilePath(k0sUnitNameOf(running));
  const edited = earlier.find(({ file }) => file.path === path)?.shown;
  const text = edited === undefined ? await host.files.readText(path) : ok(edited.new);
  if (!text.ok) return text;
  const command = parseK0sUnitCommand(text.value);
  if (!command.ok) return command;
  const content = replaceUnitCommand(text.value, change(command.value));
  return ok({ file: { path, mode: 0o644, content }, shown: { old: edited?.old ?? text.value, new: content } });
}

export const pinKubeletAddress = (host: Host, running: Document, addresses: RecordedNodeIps) =>
  editK0sUnit(host, running, (command) => withKubeletNodeIps(command, kubeletNodeIps(running, addresses)));
