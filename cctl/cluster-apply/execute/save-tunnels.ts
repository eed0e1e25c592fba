/** Saves the machines' tunnels in the cluster's record and in the local node list. */
import { findDocumentHubAddress, isInHubNetwork } from "../../../config/cluster/hub.ts";
import { HUB_INTERFACE } from "../../../config/cluster/model.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { findReportedTunnel } from "../../nodes/tunnel.ts";
import type { MachineRecord } from "../../store/cluster-record.ts";
import { formatTunnelAddress } from "../../store/sites.ts";
import type { ClusterPlan, InspectedMachine, RenderedMachine } from "../model.ts";
import { type ApplySession, findCurrentClient } from "../session.ts";

interface MachineTunnel {
  readonly one: InspectedMachine;
  readonly fields: Pick<MachineRecord, "hubAddress" | "hubPublicKey">;
}

/** Saves the tunnels that the machines have before the plan, and reserves the addresses of the others. */
export async function saveFoundTunnels(
  session: ApplySession,
  machines: readonly RenderedMachine[],
): Promise<Result<unknown, AppError>> {
  const { cluster, record, request } = session;
  const inService = machines.filter(({ status }) => status.bootstrapped);
  if (cluster.hub === undefined) return inService.length === 0 ? forgetTunnels(session) : ok(undefined);
  // A running cluster is not this site until it has its tunnels, and their change may still roll back.
  if (inService.length > 0 && !inService.some(({ current }) => findDocumentHubAddress(current?.document)))
    return record.save([], { hubNetwork: request.skip.size > 0 ? record.get().hubNetwork : undefined });
  const tunnels = machines.flatMap((one) => {
    const recorded = record.get().machines[one.machine.name];
    // The record describes the machine's predecessor until that has left.
    if (recorded?.fingerprint !== one.pin.fingerprint) return [];
    const running = one.status.bootstrapped ? findDocumentHubAddress(one.current?.document) : undefined;
    const hubPublicKey = running && (findReportedTunnel(one.status)?.publicKey ?? recorded.hubPublicKey);
    return { one, fields: { hubAddress: running ?? findDocumentHubAddress(one.document), hubPublicKey } };
  });
  return saveTunnels(session, tunnels);
}

/** Saves the tunnels that the machines have once the whole file is applied. */
export async function saveAppliedTunnels(session: ApplySession, plan: ClusterPlan): Promise<Result<unknown, AppError>> {
  if (session.cluster.hub === undefined) return forgetTunnels(session);
  const changed = plan.machines.filter(({ action }) => action !== "none");
  const tunnels = collectResults(
    await mapConcurrently(changed, async (one): Promise<Result<MachineTunnel, AppError>> => {
      const key = await findCurrentClient(session, one).post(`/v1/overlay/${HUB_INTERFACE}/key`, {});
      const hubAddress = findDocumentHubAddress(one.document);
      return key.ok ? ok({ one, fields: { hubAddress, hubPublicKey: key.value.json.publicKey } }) : key;
    }),
  );
  return tunnels.ok ? saveTunnels(session, tunnels.value) : tunnels;
}

/** A machine's name moves to its tunnel once that exists, or earlier if another node holds its LAN address in the list. */
async function saveTunnels(
  { cluster, record, context: { store, clock } }: ApplySession,
  tunnels: readonly MachineTunnel[],
): Promise<Result<unknown, AppError>> {
  const entries = tunnels.map(({ one, fields }) => [one.machine.name, fields] as const);
  const saved = await record.save(entries, { hubNetwork: cluster.hub?.network });
  const known = saved.ok ? await store.nodes() : saved;
  if (!known.ok) return known;
  const named = new Map(known.value.flatMap((pin) => (pin.name === undefined ? [] : [[pin.fingerprint, pin]])));
  const pins = tunnels.flatMap(({ one: { machine, pin }, fields: { hubAddress, hubPublicKey } }) => {
    const own = named.get(pin.fingerprint);
    if (hubAddress === undefined || (own !== undefined && hubPublicKey === undefined)) return [];
    const address = formatTunnelAddress(hubAddress);
    return own?.address === address ? [] : { address, fingerprint: pin.fingerprint, name: own?.name ?? machine.name };
  });
  return pins.length === 0 ? saved : store.pinAll(pins, clock);
}

/** Frees the site's network for another site. A skipped machine still has its tunnel. */
async function forgetTunnels({ record, request, context }: ApplySession): Promise<Result<unknown, AppError>> {
  const { hubNetwork, machines } = record.get();
  if (hubNetwork === undefined || request.skip.size > 0) return ok(undefined);
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  for (const { address, name } of pins.value) {
    if (name !== undefined || !isInHubNetwork(hubNetwork, address)) continue;
    const forgotten = await context.store.forget(address, context.clock);
    if (!forgotten.ok) return forgotten;
  }
  const entries = Object.keys(machines).map((name) => [name, { hubPublicKey: undefined }] as const);
  return record.save(entries, { hubNetwork: undefined });
}
