/**
 * Renders `node.modules`, `logs`, `access` and the API's access limits as files. The units that read them are part of
 * the image.
 */
import type { Document } from "../../config/document.ts";
import { parseMebibytes } from "../../config/size.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";

export const MODULES_FILE = "/etc/modules-load.d/90-corium.conf";
export const JOURNAL_FILE = "/etc/systemd/journald.conf.d/90-corium.conf";
export const UPLOAD_FILE = "/etc/default/corium-log-upload";
export const SSH_KEYS_FILE = "/etc/ssh/corium_authorized_keys";
export const REACH_FILE = "/etc/default/corium-api";

/** Renders no file if there are no lines. */
function renderLinesFile(path: string, lines: readonly string[] = []): readonly RenderedFile[] {
  const content = ["# Written by corium from the node's document.", ...lines, ""].join("\n");
  return lines.length === 0 ? [] : [{ path, mode: 0o644, content }];
}

/** Returns the lines of a rendered configuration file, without comments and blank lines. */
export const linesOf = (content = ""): readonly string[] => content.match(/^[^#\n].*/gm) ?? [];

export const renderModules = ({ node }: Document): readonly RenderedFile[] =>
  renderLinesFile(MODULES_FILE, node.modules);

export const renderSshKeys = ({ access }: Document): readonly RenderedFile[] =>
  renderLinesFile(SSH_KEYS_FILE, access?.ssh);

export function renderLogs({ logs: { maxSize, upload } = {} }: Document): readonly RenderedFile[] {
  return [
    ...renderLinesFile(
      JOURNAL_FILE,
      maxSize === undefined ? [] : ["[Journal]", `SystemMaxUse=${parseMebibytes(maxSize)}M`],
    ),
    ...renderLinesFile(UPLOAD_FILE, upload === undefined ? [] : [`URL=${withPort(new URL(upload))}`]),
  ];
}

/** The port is always explicit, because otherwise systemd-journal-upload appends its default port after the path. */
const withPort = ({ protocol, hostname, port, pathname }: URL): string =>
  `${protocol}//${hostname}:${port || (protocol === "https:" ? 443 : 80)}${pathname.replace(/\/$/, "")}`;

export function renderReach({ api }: Document): readonly RenderedFile[] {
  return renderLinesFile(REACH_FILE, [
    ...(api?.listen ?? []).map((address) => `listen ${address}`),
    ...(api?.allowFrom ?? []).map((range) => `allowFrom ${range}`),
  ]);
}
