/** Finds and claims the machine that `--rehearse` names, and refuses one that belongs to a cluster. */
import {
  type ClusterFile,
  type ClusterMachine,
  findVirtualIp,
  getMachineEndpoint,
  listLinkAddresses,
} from "../../../config/cluster/model.ts";
import { chooseDefaultFounder } from "../../../config/cluster/render.ts";
import { getTreeValue } from "../../../config/cluster/tree.ts";
import { isMacAddress, normalizeInterfaceMatch } from "../../../config/values/names.ts";
import { fail } from "../../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../../lib/core/arguments.ts";
import { formatNodeAddress } from "../../../lib/core/node-address.ts";
import { err, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { NOT_A_SPARE_HINT, refuseClusterMachine, refuseRecordedMachine } from "../../commands/restore/rehearsal.ts";
import type { Known } from "../../engine/model.ts";
import { inspectNode } from "../../engine/snapshot.ts";
import type { ClusterPins } from "../../nodes/cluster-pins.ts";
import type { PinnedNode } from "../../store/pins.ts";
import { findAndClaimMachines } from "../discover/claim.ts";
import type { InspectedMachine } from "../model.ts";
import { findEndpoint } from "../plan/identity.ts";
import { isBeingSetUp } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";

export const REHEARSE_FLAG: FlagSpec = {
  name: "rehearse",
  value: "ADDR",
  help: "With --restore, restore an isolated copy on this spare machine",
};

/** A flag that is added to the command later is refused in a rehearsal until it is listed here. */
const REHEARSAL_FLAGS = [
  "file",
  "restore",
  "rehearse",
  "dry-run",
  "timeout",
  "netboot",
  "interface",
  "acknowledge-pcr7",
  "secret",
  "key",
  "backup",
  "volume-data",
  "prefer",
  "kubernetes",
  "allow-version-skew",
];

export function checkRehearsalFlags(flags: ParsedArguments["flags"], declared: readonly FlagSpec[]): Known<void> {
  const spare = flags.get(REHEARSE_FLAG.name);
  if (spare === undefined) return ok(undefined);
  if (!flags.has("restore")) return fail("usage", "--rehearse needs --restore");
  const stray = declared.flatMap(({ name }) => (flags.has(name) && !REHEARSAL_FLAGS.includes(name) ? `--${name}` : []));
  if (stray.length > 0)
    return fail("usage", `--rehearse cannot be combined with ${stray.join(", ")}: a rehearsal changes only the spare`);
  if (!flags.has("netboot") || isMacAddress(spare)) return ok(undefined);
  return fail("usage", "with --netboot, --rehearse takes the spare's MAC address", {
    hint: "--rehearse 52:54:00:00:00:31",
  });
}

interface SpareIdentity {
  readonly address?: string | undefined;
  readonly macs: readonly string[];
  readonly pin: PinnedNode | undefined;
}

function refuseListedMachine(
  cluster: ClusterFile,
  findPin: (machine: ClusterMachine) => PinnedNode | undefined,
  label: string,
  { address, macs, pin }: SpareIdentity,
): Known<void> {
  const host = address === undefined ? undefined : getMachineEndpoint({ address })?.host;
  const listed = cluster.machines.find((machine) => {
    const endpoint = getMachineEndpoint(machine);
    return (
      (endpoint !== undefined && formatNodeAddress(endpoint) === address) ||
      listLinkAddresses(machine).some((each) => String(getTreeValue(each)).startsWith(`${host}/`)) ||
      macs.includes(machine.mac ?? "") ||
      (pin !== undefined && findPin(machine)?.fingerprint === pin.fingerprint)
    );
  });
  const isEndpoint = host !== undefined && [findEndpoint(cluster), findVirtualIp(cluster.machines)].includes(host);
  if (listed === undefined && !isEndpoint) return ok(undefined);
  const what = listed === undefined ? "the endpoint" : `the machine ${listed.name}`;
  return fail("rehearsal", `${label} is ${what} of cluster ${cluster.name} in the file`, { hint: NOT_A_SPARE_HINT });
}

/**
 * Returns the file's founder with the spare's name and address, or undefined without `--rehearse`. It refuses what it
 * can before the machine is contacted or booted.
 */
export async function resolveSpare(
  context: CctlContext,
  flags: ParsedArguments["flags"],
  cluster: ClusterFile,
  { machines }: ClusterPins,
): Promise<Known<ClusterMachine | undefined>> {
  const text = flags.get(REHEARSE_FLAG.name);
  if (text === undefined) return ok(undefined);
  const founder = findFounder(cluster);
  if (!founder.ok) return founder;
  const resolved = isMacAddress(text) ? ok(undefined) : await context.store.resolve(text);
  if (!resolved.ok) return resolved;
  const [pin, mac] = [resolved.value?.pinned, normalizeInterfaceMatch(text)];
  const place = resolved.value === undefined ? { mac } : { address: formatNodeAddress(resolved.value.address) };
  const { address: _address, mac: _mac, ...template } = founder.value;
  const spare = { ...template, name: pin?.name === text ? text : "spare", ...place };
  const findPin = (machine: ClusterMachine) => machines.find((each) => each.machine === machine)?.pin;
  const identity = { address: place.address, macs: place.mac === undefined ? [] : [place.mac], pin };
  const unlisted = refuseListedMachine(cluster, findPin, text, identity);
  const unrecorded = unlisted.ok ? await refuseRecordedMachine(context, text, [{ machine: spare, pin }]) : unlisted;
  return unrecorded.ok ? ok(spare) : unrecorded;
}

/** Returns the machine on which the real restore would start. */
export function findFounder({ machines }: ClusterFile): Known<ClusterMachine> {
  const founder = machines.find(({ name }) => name === chooseDefaultFounder(machines));
  if (founder !== undefined) return ok(founder);
  return fail(
    "restore-unfit",
    "no controller in the file can restore the cluster, because each has a document with join",
    {
      hint: "remove join from the document of one controller",
    },
  );
}

/** Claims the spare as the only machine of a cluster without a record, so that nothing of the original is involved. */
export async function claimSpare(session: ApplySession, machine: ClusterMachine): Promise<Known<InspectedMachine>> {
  const { context, cluster, record, initialPins } = session;
  const claimed = await findAndClaimMachines({
    ...session,
    cluster: { name: cluster.name, machines: [machine] },
    record: { ...record, get: () => ({ machines: {} }), select: () => undefined },
    initialPins: new Map(),
    expectedHubAddresses: new Map(),
  });
  if (!claimed.ok && claimed.error.code === "unreachable") {
    const hint = "check that the spare is powered on, and what --rehearse names; --timeout sets how long to wait";
    return err({ ...claimed.error, hint });
  }
  // The usual advice, to add the address to the file, would disqualify the spare.
  if (!claimed.ok && claimed.error.code === "not-enrolled" && machine.address === undefined)
    return fail("not-enrolled", "the spare must be checked against its console, and there is no terminal", {
      hint: "pass its address to --rehearse, or boot it with --netboot",
    });
  if (!claimed.ok) return claimed;
  const [found] = claimed.value;
  if (found === undefined) throw new Error("the spare was neither found nor missed");
  const { client, pin } = found;
  const node = await inspectNode(client, machine.name);
  if (!node.ok) return node;
  const spare = { ...found, ...node.value };
  const { status } = spare;
  const identity = { address: pin.address, macs: status.macAddresses, pin };
  const unlisted = refuseListedMachine(cluster, ({ name }) => initialPins.get(name), client.label, identity);
  const unrecorded = unlisted.ok ? await refuseClusterMachine(context, client) : unlisted;
  if (!unrecorded.ok) return unrecorded;
  if (status.rehearsal !== undefined || !(status.bootstrapped || status.restore || isBeingSetUp(spare)))
    return ok(spare);
  return fail("rehearsal", `${client.label} is or is becoming part of a cluster`, { hint: NOT_A_SPARE_HINT });
}

/**
 * Lets the operator's next commands reach the spare, also if its fingerprint has changed. It gets no new name, so that a
 * real restore can give it the file's.
 */
export async function pinSpare({ context }: ApplySession, { pin, machine }: InspectedMachine): Promise<Known<unknown>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const named = pins.value.find(({ address, name }) => address === pin.address && name === machine.name);
  return context.store.pin({ ...named, ...pin }, context.clock);
}
