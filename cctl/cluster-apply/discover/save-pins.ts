/** Saves the machines in the local node list, once their identities have been checked. */
import { isInHubNetwork } from "../../../config/cluster/hub.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import { createNodeClient } from "../../client/client.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { findRecordedName, findRecordedPin } from "../../store/cluster-select.ts";
import type { PinnedNode } from "../../store/pins.ts";
import { withUnsavedNode } from "../../store/store.ts";
import type { FoundMachine } from "../model.ts";
import type { ApplySession } from "../session.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";

/**
 * Returns the machines with clients that use their local names. All pins are written at once, because machines may have
 * traded addresses. The machines of other clusters keep their names, even if those are then ambiguous.
 */
export async function savePins<T extends FoundMachine>(
  session: ApplySession,
  machines: readonly T[],
): Promise<Result<readonly T[], AppError>> {
  const { context, cluster, record, clients } = session;
  const { store, clock } = context;
  const known = await store.nodes();
  if (!known.ok) return known;
  const named = known.value.filter(({ name }) => name !== undefined);
  const isFound = ({ fingerprint }: PinnedNode): boolean => machines.some(({ pin }) => pin.fingerprint === fingerprint);
  const note = (text: string): void => context.io.err(`cctl: note: ${escapeControlChars(text)}\n`);
  const changed: PinnedNode[] = [];
  const unsaved = new Set<PinnedNode>();
  for (const { machine, pin } of machines) {
    const here = named.find(({ address }) => address === pin.address);
    const own = [here, ...named].find((each) => each?.fingerprint === pin.fingerprint);
    const name = chooseLocalName(session, machine.name, own?.name);
    if (own?.address === pin.address && own.name === name) continue;
    // Another site may have the same LAN address. saveFoundTunnels then pins this machine at its tunnel address.
    if (cluster.hub !== undefined && here !== undefined && !isFound(here) && !findRecordedName(record.get(), here)) {
      unsaved.add(pin);
      continue;
    }
    changed.push({ ...pin, name });
    if (own !== undefined && isInHubNetwork(cluster.hub?.network, own.address)) {
      // The name stays with the tunnel, also after a visit to the site.
      changed.push({ ...own, name });
      continue;
    }
    if (own !== undefined && own.address !== pin.address) {
      // The old pin is renamed first, so that no earlier name stays at the old address.
      changed.unshift({ ...own, name });
      note(`${name} has moved from ${own.address} to ${pin.address}`);
    }
    if (here !== undefined && !isFound(here))
      note(
        `${pin.address} used to belong to ${here.name}; if that node has moved: cctl trust ADDR --fingerprint ${here.fingerprint}`,
      );
    // A machine that runs from boot media has a new fingerprint after each restart, and perhaps a new address.
    const earlier = findRecordedPin(named, record.get(), machine);
    if (earlier?.name !== name || isFound(earlier) || record.get().machines[machine.name]?.wasInService) continue;
    const unnamed = await store.rename(earlier.address, undefined, clock);
    if (!unnamed.ok) return unnamed;
  }
  const saved = changed.length === 0 ? ok(undefined) : await store.pinAll(changed, clock);
  if (!saved.ok) return saved;
  const connected = await mapConcurrently(machines, async (one) => {
    const address = unsaved.has(one.pin) ? getMachineEndpoint(one.pin) : undefined;
    const resolving = address === undefined ? store : withUnsavedNode(store, { address, pinned: one.pin });
    const client = await createNodeClient({ ...context, store: resolving }, one.pin.address);
    if (client.ok) clients.set(one.machine.name, client.value);
    return client.ok ? ok({ ...one, client: client.value }) : client;
  });
  return collectResults(connected);
}

/** A known node keeps its local name, unless that is from a dry run or belongs to another machine of the file. */
function chooseLocalName({ cluster, record }: ApplySession, listedName: string, localName = listedName): string {
  const isDraft = record.get().machines[localName]?.isDocumentSent === false;
  return isDraft || cluster.machines.some(({ name }) => name === localName) ? listedName : localName;
}
