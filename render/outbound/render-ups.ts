/** Renders the configuration of upsmon, which corium-ups.service runs while the file exists. */
import type { Document } from "../../config/document.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { UPS_CONFIG_FILE, renderPasswordPlaceholder } from "./passwords.ts";

/** Formats a UPS as NUT's programs expect it, such as `ups@192.0.2.5:3493`. */
export const formatUpsAddress = ({ name, server, port }: NonNullable<Document["ups"]>): string =>
  `${name}@${formatNodeAddress({ host: server, port })}`;

export function renderUpsConfig({ ups }: Document): readonly RenderedFile[] {
  if (ups === undefined) return [];
  const lines = [
    "# Written by corium from the node's document.",
    `MONITOR ${formatUpsAddress(ups)} 1 ${ups.user} ${renderPasswordPlaceholder("ups", ups)} secondary`,
    'SHUTDOWNCMD "/usr/bin/systemctl --no-block poweroff"',
    // The delay is meant for warning users who are logged in.
    "FINALDELAY 0",
    // Some UPSs report OFF while they supply power from the battery, and upsmon would then power the node off.
    "OFFDURATION -1",
  ];
  return [{ path: UPS_CONFIG_FILE, mode: 0o600, content: `${lines.join("\n")}\n` }];
}
