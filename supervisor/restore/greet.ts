/** Both ends of a greeting. Whichever of two controllers begins it, the one from before the other's restore stands down. */
import { API_PORT } from "../../api/wire.ts";
import { readMembers } from "../../k0s/cluster/ask.ts";
import { peerAddressOf } from "../../k0s/cluster/members.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { parseJson } from "../../lib/core/json.ts";
import { Secret } from "../../lib/core/secret.ts";
import { isSameAddress } from "../../provision/machine/addresses.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { readDates, readRestored } from "../../state/restored.ts";
import { withDeadline } from "../node/deadline.ts";
import {
  type Card,
  type Greeting,
  GREETING_BYTES,
  GREETING_PATH,
  isOrderFor,
  seal,
  type Sealed,
  unseal,
} from "./greeting.ts";
import { type Controller, peersPath, readStoodDown, standDown } from "./stand-down.ts";

/** All are asked at once, so this is what a controller that is off adds to the start of another's k0s. */
const TIMEOUT_MS = 5_000;
/** For one that looks like a controller of the backup: the answer has to reach it before its k0s starts. */
const ETCD_PATIENCE_MS = 2_000;

export interface Greeter {
  /** Whoever is not there, or has not this cluster's key, is passed over. */
  readonly greet: (addresses: readonly string[]) => Promise<void>;
  /** Undefined for a stranger, and where this node has nothing to say. */
  readonly answer: (given: unknown) => Promise<Sealed | undefined>;
}

export function greeter(node: Controller): Greeter {
  const { host, state } = node;
  /** Shared by all who ask meanwhile: a greeting that is played again and again starts one k0s at a time. */
  let listing: ReturnType<typeof readMembers> | undefined;

  /** A worker has none. */
  async function readKey(): Promise<Secret | undefined> {
    const key = await host.files.readText(`${K0S_DATA}/pki/ca.key`);
    return key.ok && key.value.trim() !== "" ? new Secret("k0s's key", key.value) : undefined;
  }

  /** None while it is open which data this node will have, and none once it has stood down. */
  async function readCard(): Promise<Card | undefined> {
    const [dates, baseline] = [readDates(state.meta), state.baseline.get()];
    if (dates === undefined || baseline === undefined || state.operations.running()?.kind === "restore")
      return undefined;
    if ((await readStoodDown(node)) !== undefined) return undefined;
    const life = { hostname: baseline.hostname, sinceMs: dates.sinceMs };
    if (dates.restore !== undefined) return { ...life, addresses: [], restoredAtMs: dates.restore.atMs };
    const network = await readNetwork(host);
    if (!network.ok) return undefined;
    const onLinks = network.value.links.flatMap(({ addresses }) => addresses.map(({ address }) => address));
    return { ...life, addresses: [...onLinks, ...Object.values(baseline.addresses)] };
  }

  async function isFormer({ sinceMs, addresses, restoredAtMs }: Card): Promise<boolean> {
    const [restore, restored] = [readDates(state.meta)?.restore, readRestored(state.meta)];
    if (restore === undefined || restored === undefined || sinceMs >= restore.atMs) return false;
    if (restoredAtMs !== undefined || restored.datastore === "sqlite") return true;
    const isAt = (address: string): boolean => addresses.some((each) => isSameAddress(each, address));
    // The other may have joined anew with a clock that is behind, which only etcd knows.
    const asked = (listing ??= readMembers(host).finally(() => (listing = undefined)));
    const known = sinceMs <= restore.backupAtMs ? restored.former.filter(({ address }) => isAt(address)) : [];
    const members = await (known.length > 0 ? withDeadline(asked, ETCD_PATIENCE_MS, undefined) : asked);
    if (members?.ok !== true) return known.length > 0;
    const peers = members.value.map(({ url }) => peerAddressOf(url));
    if (known.length === 0) return !peers.some(isAt);
    // Its other addresses say nothing: that of an overlay may be this node's by now.
    return !known.some(({ address }) => peers.some((peer) => isSameAddress(peer, address)));
  }

  async function hear(own: Card, heard: Greeting): Promise<Greeting> {
    const { hostname, sinceMs, restoredAtMs } = heard.from;
    if (restoredAtMs !== undefined && isOrderFor(own, heard)) await standDown(node, { by: hostname, restoredAtMs });
    return (await isFormer(heard.from)) ? { from: own, standDown: { hostname, sinceMs } } : { from: own };
  }

  async function send(key: Secret, address: string, greeting: Greeting): Promise<Greeting | undefined> {
    const answer = await host.http({
      url: `https://${address.includes(":") ? `[${address}]` : address}:${API_PORT}${GREETING_PATH}`,
      post: JSON.stringify(seal(key, greeting)),
      // No node knows another's certificate. Nothing in a greeting is secret, and its seal says whose it is.
      isPinned: true,
      timeoutMs: TIMEOUT_MS,
      maxBytes: GREETING_BYTES,
    });
    return answer.ok ? unseal(key, parseJson(new TextDecoder().decode(answer.value.body))) : undefined;
  }

  return {
    async greet(addresses) {
      const key = addresses.length === 0 ? undefined : await readKey();
      const own = key === undefined ? undefined : await readCard();
      if (key === undefined || own === undefined) return;
      await Promise.all(
        addresses.map(async (address) => {
          const heard = await send(key, address, { from: own });
          const reply = heard === undefined ? undefined : await hear(own, heard);
          if (reply?.standDown !== undefined) await send(key, address, reply);
        }),
      );
    },
    async answer(given) {
      const key = await readKey();
      const heard = key === undefined ? undefined : unseal(key, given);
      const own = heard === undefined ? undefined : await readCard();
      if (key === undefined || heard === undefined || own === undefined) return undefined;
      return seal(key, await hear(own, heard));
    },
  };
}

/** Before k0s starts: all who may have been restored meanwhile. */
export async function greetPeers(node: Controller): Promise<void> {
  const peers = await node.host.files.readText(peersPath(node.paths));
  if (peers.ok) await greeter(node).greet(peers.value.match(/\S+/g) ?? []);
}
