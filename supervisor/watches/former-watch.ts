/**
 * Tells of a controller from before a restore that runs and has not stood down: its API is off, its release is older, or the
 * restore was overruled there. Who has joined anew is not asked for any more.
 */
import { readMembers, readUnfinished } from "../../k0s/cluster/ask.ts";
import { peerAddressOf } from "../../k0s/cluster/members.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { Secret } from "../../lib/core/secret.ts";
import { isSameAddress } from "../../provision/machine/addresses.ts";
import { doorOf } from "../restore/datastore/former.ts";
import type { Swap } from "../restore/datastore/swap.ts";
import { readRestored, recordRestored, type Restored } from "../../state/restored.ts";
import { readStoodDown } from "../restore/stand-down.ts";
import type { Trouble } from "../node/trouble.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

type Former = Restored["former"];

const POLL_MS = 30_000;
/** Below k0s's pki: whom a former controller shows its certificate from, and with what it lets this node in. */
const KEYS = {
  etcd: ["etcd/ca.crt", "etcd/peer.crt", "etcd/peer.key"],
  sqlite: ["ca.crt", "admin.crt", "admin.key"],
} as const;

const describe = ({ name, address }: Former[number]): string =>
  `${name} (${address}) is running with the cluster's data from before the restore, and may go on as a second cluster: \`cctl reset ${address} --destroy-cluster\` it, or switch it off`;

export function formerWatcher(
  watch: WatchPorts<"meta" | "operations"> & Pick<Swap, "paths">,
): Watcher & { readonly troubles: () => readonly Trouble[] } {
  const { host, state } = watch;
  const memory = remembered<Former>(watch, []);

  /** Only who has this cluster's keys counts: the address may be another machine's by now. */
  async function whoHasOurKeys({ datastore, former }: Restored): Promise<Former> {
    const [trust, certificate, key] = await Promise.all(
      KEYS[datastore].map((name) => host.files.readText(`${K0S_DATA}/pki/${name}`)),
    );
    if (!trust?.ok || !certificate?.ok || !key?.ok) return [];
    const identity = { certificate: certificate.value, privateKey: new Secret("k0s's key", key.value) };
    const asking = { trust: trust.value, isTrustAlone: true, identity, timeoutMs: 5_000, maxBytes: 65_536 } as const;
    const answers = await Promise.all(
      former.map(({ address }) => host.http({ ...asking, url: `https://${doorOf(address, datastore)}/version` })),
    );
    return former.filter((_, at) => answers[at]?.ok === true);
  }

  /** Those among them that are no members, nor about to be; undefined while etcd does not say. */
  async function strangersAmong(answering: Former): Promise<Former | undefined> {
    const [joining, members] = [await readUnfinished(host), await readMembers(host)];
    if (!joining.ok || !members.ok) return undefined;
    const addresses = members.value.map(({ url }) => peerAddressOf(url));
    const isOutside = (of: readonly string[]) => (one: Former[number]) =>
      !of.some((each) => isSameAddress(each, one.address));
    const restored = readRestored(state.meta);
    if (restored !== undefined)
      recordRestored(state.meta, { ...restored, former: restored.former.filter(isOutside(addresses)) });
    return answering.filter(isOutside([...addresses, ...joining.value]));
  }

  async function look(): Promise<void> {
    const restored = readRestored(state.meta);
    if (restored === undefined || state.operations.running() !== undefined) return;
    // After a later restore this node is a former one itself, and must not advise resetting the others.
    const isAsking = restored.former.length > 0 && (await readStoodDown(watch)) === undefined;
    const answering = isAsking ? await whoHasOurKeys(restored) : [];
    const found = answering.length > 0 && restored.datastore === "etcd" ? await strangersAmong(answering) : answering;
    if (found === undefined) return;
    for (const one of found.filter(({ address }) => !memory.value.some((told) => told.address === address))) {
      tell(watch, { kind: "former-controller", severity: "error", message: describe(one) });
    }
    memory.value = found;
  }

  return {
    troubles: () => memory.value.map((one) => ({ name: "former controller", message: describe(one) })),
    ...watcher(watch, {
      look,
      memory,
      pollMs: POLL_MS,
      isSlow: true,
      failure: "former controllers could not be watched",
    }),
  };
}
