/** Renders the configuration of upsmon, which corium-ups.service runs while the file exists. */
import type { Document } from "../../config/document.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { UPS_CONFIG_FILE, renderPasswordPlaceholder } from "./passwords.ts";

export function renderUpsConfig({ ups }: Document): readonly RenderedFile[] {
  if (ups === undefined) return [];
  const { name, server, port, user } = ups;
  const host = server.includes(":") ? `[${server}]` : server;
  const lines = [
    "# Written by corium from the node's document.",
    `MONITOR ${name}@${host}:${port} 1 ${user} ${renderPasswordPlaceholder("ups", ups)} secondary`,
    'SHUTDOWNCMD "/usr/bin/systemctl --no-block poweroff"',
    // The delay is meant for warning users who are logged in.
    "FINALDELAY 0",
  ];
  return [{ path: UPS_CONFIG_FILE, mode: 0o600, content: `${lines.join("\n")}\n` }];
}
