/** Renders the systemd drop-in that delays each start of k0s until the node has its recorded addresses. */
import type { Document } from "../config/document.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { overlayNodeAddress } from "./addresses.ts";
import { k0sUnitNameOf } from "./argv.ts";
import { SYSTEMD_UNIT_DIRECTORY } from "./paths.ts";

/** The way forward for a node that has lost a recorded address for good. */
export const MOVE_NODE_HINT =
  "move the node to its new address with `cctl cluster move NODE` (with a cluster file: `cctl cluster apply -f FILE --move NAME`)";

/** Lists the corium-address@ units that a drop-in from `renderAddressWaitDropIn` waits for. */
export const parseAddressWaitUnits = (text = ""): readonly string[] => [
  ...new Set(text.match(/corium-address@\S+\.service/g)),
];

/**
 * Renders a drop-in that makes k0s wait, through corium-address@.service, for each address that the node was
 * bootstrapped with. Otherwise k0s would choose another address while etcd and the certificates still have the old one.
 * An overlay's address has its own wait.
 */
export function renderAddressWaitDropIn(document: Document, recorded: RecordedNodeIps): readonly RenderedFile[] {
  if (document.role === undefined) return [];
  const overlay = overlayNodeAddress(document);
  const addresses = new Set(Object.values(recorded).filter((each) => each !== undefined && each !== overlay));
  if (addresses.size === 0) return [];
  const units = [...addresses].map((address) => `corium-address@${address}.service`).join(" ");
  return [
    {
      path: `${SYSTEMD_UNIT_DIRECTORY}/${k0sUnitNameOf(document)}.service.d/50-corium-address.conf`,
      mode: 0o644,
      content: `# Written by corium: the addresses that this node was bootstrapped with.\n\n[Unit]\nRequires=${units}\nAfter=${units}\n`,
    },
  ];
}
