/** Plans the files and the description of an apply that adds, removes or recreates tunnels. */
import type { TunnelChange } from "../../api/config.ts";
import type { Document, WireguardSpec } from "../../config/document.ts";
import { ipRangesOverlap, isInAnyRange } from "../../config/ip.ts";
import { findWireguardInterface } from "../../diff/tunnels.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { generatedWgKeyMarkerPath, overlayPrivateKeyPath, renderOverlayKeyFile } from "../../wireguard/render.ts";

export interface PlannedTunnelChange extends TunnelChange {
  /** The generated key and its marker. They are not rendered from the document, but roll back with its files. */
  readonly keyFiles: readonly RenderedFile[];
}

export function planTunnelKey(
  change: TunnelChange,
  { running, proposal }: { readonly running: Document; readonly proposal: Document },
  generateKey: () => string,
): PlannedTunnelChange {
  const { name, action } = change;
  const spec = findWireguardInterface(action === "remove" ? running : proposal, name);
  if (action === "change" || spec?.generateKey !== true) return { ...change, keyFiles: [] };
  const content = action === "add" ? `${generateKey()}\n` : "";
  const publicKey = deriveWireguardPublicKey(content);
  return {
    ...change,
    ...(publicKey === undefined ? {} : { publicKey }),
    keyFiles: [
      renderOverlayKeyFile(overlayPrivateKeyPath(name), content),
      renderOverlayKeyFile(generatedWgKeyMarkerPath(name), ""),
    ],
  };
}

/** A dry run reports no key, because the real apply generates another one. */
export const summarizeTunnelChange = (
  { name, action, publicKey }: PlannedTunnelChange,
  isDryRun: boolean,
): TunnelChange => ({ name, action, ...(isDryRun || publicKey === undefined ? {} : { publicKey }) });

export function describeTunnelChange({ name, action }: TunnelChange, proposal: Document): readonly string[] {
  const spec = findWireguardInterface(proposal, name);
  if (spec === undefined) return [`tunnel ${name} is removed with its key; a rollback restores both`];
  const key = spec.generateKey ? " with a key that the node generates; a rollback discards that key" : "";
  return [
    action === "add" ? `tunnel ${name} is added${key}` : `tunnel ${name} is recreated, and its peers must reconnect`,
    ...listFieldsBlockingTunnel(spec, proposal).map(
      (field) => `you cannot connect through tunnel ${name}, because ${field} has none of its addresses`,
    ),
  ];
}

function listFieldsBlockingTunnel({ address, peers }: WireguardSpec, { firewall, api }: Document): readonly string[] {
  const sources = peers.flatMap(({ allowedIPs }) => allowedIPs);
  const blocksPeers = (allowed: readonly string[] = []): boolean =>
    allowed.length > 0 && !allowed.some((range) => sources.some((source) => ipRangesOverlap(range, source)));
  const listen = api?.listen ?? [];
  return [
    ...(blocksPeers(firewall?.operators) ? ["firewall.operators"] : []),
    ...(blocksPeers(api?.allowFrom) ? ["api.allowFrom"] : []),
    ...(listen.length > 0 && !listen.some((own) => isInAnyRange(address, own)) ? ["api.listen"] : []),
  ];
}
