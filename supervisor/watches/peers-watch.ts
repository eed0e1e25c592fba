/** Writes down where the other controllers are: before k0s starts they are greeted, and then etcd can't be asked. */
import { mayBeSeveral } from "../../apply/cluster-content.ts";
import type { Document } from "../../config/document.ts";
import { readMembers } from "../../k0s/cluster/ask.ts";
import { peerAddressOf } from "../../k0s/cluster/members.ts";
import { formatError } from "../../kit/app-error.ts";
import { virtualAddressOf } from "../../provision/addresses.ts";
import type { Swap } from "../../provision/restore/swap.ts";
import { peersPath } from "../restore/stand-down.ts";
import { type Watcher, watcher, type WatchPorts } from "./watch.ts";

const POLL_MS = 120_000;
/** Until etcd has answered once. */
const FIRST_POLL_MS = 20_000;

export interface PeersWatch extends Swap, Pick<WatchPorts, "say"> {
  /** Once the node is in service. */
  readonly document: () => Document | undefined;
}

export function peersWatcher(watch: PeersWatch): Watcher {
  const { host, paths } = watch;
  let hasAnswered = false;

  async function look(): Promise<void> {
    const document = watch.document();
    if (document === undefined || !mayBeSeveral(document)) return;
    const members = await readMembers(host);
    if (!members.ok) return;
    hasAnswered = true;
    const { cluster, ha } = document;
    const addresses = [
      cluster.endpoint,
      virtualAddressOf(ha),
      ...(members.value.length > 1 ? members.value.map(({ url }) => peerAddressOf(url)) : []),
    ];
    const text = [...new Set(addresses)].map((address) => (address ? `${address}\n` : "")).join("");
    const before = await host.files.readText(peersPath(paths));
    if (text === (before.ok ? before.value : "")) return;
    const written = await host.files.write(peersPath(paths), text, { mode: 0o644 });
    if (!written.ok) throw new Error(formatError(written.error));
  }

  const pollMs = (): number => (hasAnswered ? POLL_MS : FIRST_POLL_MS);
  return watcher(watch, { look, pollMs, isSlow: true, failure: "the other controllers could not be written down" });
}
