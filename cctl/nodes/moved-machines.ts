/** Finds the machines of a cluster file at other addresses than their usual ones. It changes nothing in the store. */
import { getMachineEndpoint } from "../../config/cluster/model.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { CctlContext } from "../cli/context.ts";
import { findRecordedPin } from "../store/cluster-select.ts";
import { type PinnedNode, sortNamedNodesFirst } from "../store/pins.ts";
import type { ClusterPins } from "./cluster-pins.ts";
import { mapConcurrently } from "./many-nodes.ts";

const PROBE_TIMEOUT_MS = 5_000;

/**
 * Returns the machines, each with a pin at the file's address if the node that responds there has a known fingerprint.
 * If nothing responds, the cluster's record says which node is expected there.
 */
export async function followFileAddresses(
  { store, io, openConnection }: CctlContext,
  { record, machines }: ClusterPins,
): Promise<ClusterPins["machines"]> {
  const known = await store.nodes();
  if (!known.ok) return machines;
  const pins = sortNamedNodesFirst(known.value);
  return mapConcurrently(machines, async ({ machine, pin }) => {
    const address = getMachineEndpoint(machine);
    if (pin !== undefined || address === undefined) return { machine, pin };
    const opened = await openConnection({ address, timeoutMs: PROBE_TIMEOUT_MS, signal: io.signal });
    if (opened.ok) opened.value.close();
    const moved: PinnedNode | undefined = opened.ok
      ? pins.find(({ fingerprint }) => fingerprint === opened.value.fingerprint)
      : findRecordedPin(pins, record.get(), machine);
    return { machine, pin: moved && { ...moved, address: formatNodeAddress(address) } };
  });
}

/** Returns the machines, each with another of its pins if it responds only there, as on the LAN while the hub is down. */
export async function fallBackToLanPins(
  { store, io, openConnection }: CctlContext,
  { machines }: ClusterPins,
): Promise<ClusterPins["machines"]> {
  const known = await store.nodes();
  if (!known.ok) return machines;
  return mapConcurrently(machines, async ({ machine, pin }) => {
    const others = known.value.filter((each) => each.fingerprint === pin?.fingerprint && each.address !== pin.address);
    if (pin === undefined || others.length === 0) return { machine, pin };
    for (const candidate of [pin, ...others]) {
      const address = getMachineEndpoint(candidate);
      const options = { fingerprint: pin.fingerprint, timeoutMs: PROBE_TIMEOUT_MS, signal: io.signal };
      const opened = address && (await openConnection({ address, ...options }));
      if (opened?.ok !== true) continue;
      opened.value.close();
      return { machine, pin: candidate };
    }
    return { machine, pin };
  });
}
