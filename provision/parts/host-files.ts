/** `node.modules`, `logs`, `access` and who reaches the API, as files. The units that read them are the image's. */
import type { Document } from "../../config/document.ts";
import { parseMebibytes } from "../../config/size.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";

export const MODULES_FILE = "/etc/modules-load.d/90-corium.conf";
export const JOURNAL_FILE = "/etc/systemd/journald.conf.d/90-corium.conf";
export const UPLOAD_FILE = "/etc/default/corium-log-upload";
export const SSH_KEYS_FILE = "/etc/ssh/corium_authorized_keys";
export const REACH_FILE = "/etc/default/corium-api";

/** No file without lines. */
function fileOf(path: string, lines: readonly string[] = []): readonly RenderedFile[] {
  const content = ["# Written by corium from the node's document.", ...lines, ""].join("\n");
  return lines.length === 0 ? [] : [{ path, mode: 0o644, content }];
}

/** The lines that such a file was made of. */
export const linesOf = (content = ""): readonly string[] => content.match(/^[^#\n].*/gm) ?? [];

export const renderModules = ({ node }: Document): readonly RenderedFile[] => fileOf(MODULES_FILE, node.modules);

export const renderSshKeys = ({ access }: Document): readonly RenderedFile[] => fileOf(SSH_KEYS_FILE, access?.ssh);

export function renderLogs({ logs: { maxSize, upload } = {} }: Document): readonly RenderedFile[] {
  return [
    ...fileOf(JOURNAL_FILE, maxSize === undefined ? [] : ["[Journal]", `SystemMaxUse=${parseMebibytes(maxSize)}M`]),
    ...fileOf(UPLOAD_FILE, upload === undefined ? [] : [`URL=${withPort(new URL(upload))}`]),
  ];
}

/** Without one systemd-journal-upload puts its own behind the path. */
const withPort = ({ protocol, hostname, port, pathname }: URL): string =>
  `${protocol}//${hostname}:${port || (protocol === "https:" ? 443 : 80)}${pathname.replace(/\/$/, "")}`;

export function renderReach({ api }: Document): readonly RenderedFile[] {
  return fileOf(REACH_FILE, [
    ...(api?.listen ?? []).map((address) => `listen ${address}`),
    ...(api?.allowFrom ?? []).map((range) => `allowFrom ${range}`),
  ]);
}
