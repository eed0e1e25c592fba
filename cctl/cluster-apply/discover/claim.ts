/**
 * Finds, trusts and claims every machine of the file. A claim carries no document, so it starts nothing and writes no
 * disk of a machine that runs from boot media.
 */
import { type ClusterMachine, getMachineEndpoint } from "../../../config/cluster/model.ts";
import { lockedNodeError } from "../../../lib/client/connection.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { isSameJson } from "../../../lib/core/canonical-json.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import type { CctlContext } from "../../cli/context.ts";
import { connectTimeoutMs } from "../../client/client.ts";
import { POLL_INTERVAL_MS } from "../../cluster/join.ts";
import { claimNode, readOperatorCa } from "../../commands/enroll.ts";
import { sendRevocationsAfterClaim } from "../../commands/revocation/revoke.ts";
import type { Known } from "../../engine/model.ts";
import { proveBootedFromMedia } from "../../media/prove.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { askYesNo } from "../../shell/confirmation-prompt.ts";
import { obtainVerifiedFingerprint } from "../../shell/fingerprint.ts";
import { type MachineClaim, readClaims, replaceClaims } from "../../store/claims.ts";
import { findRecordedPin } from "../../store/cluster-select.ts";
import type { PinnedNode } from "../../store/pins.ts";
import { withUnsavedNode } from "../../store/store.ts";
import { type ApplyRequest, type FoundMachine, type Trust, isNamedIn, mayBeReplaced } from "../model.ts";
import { suggestWithoutMachines } from "../plan/select.ts";
import { type ApplySession, interruptedFailure } from "../session.ts";
import { explainMissingRoute, probeRoutesToMachine } from "./hub-locate.ts";
import { type Responder, connectToMachine, probeAddresses, probeFormerAddresses, probeNewLeases } from "./locate.ts";

interface Sighting {
  readonly machine: ClusterMachine;
  /** Absent if nothing responds. */
  readonly responder?: Responder;
  /** Absent if the responder is not trusted yet. */
  readonly trust?: Trust;
  /** True if the machine was first trusted in this run. */
  readonly isNew?: boolean;
  /** True while waiting can still change the result. */
  readonly isExpected: boolean;
}

export async function findAndClaimMachines(session: ApplySession): Promise<Result<readonly FoundMachine[], AppError>> {
  const waited = await waitForMachines(session);
  if (!waited.ok) return waited;
  const sightings = waited.value;
  const missing = sightings.filter(({ isExpected }) => isExpected);
  if (missing.length > 0) return notRespondingFailure(session, missing);
  const untrusted = sightings.filter(({ trust }) => trust === undefined);
  if (untrusted.length > 0 && session.context.io.ask === undefined) return noTerminalFailure(session, untrusted);

  session.record.select(sightings.map(({ machine, responder }) => ({ machine, pin: responder && toPin(responder) })));
  const found = new Map<string, FoundMachine>();
  for (const sighting of sightings) {
    const trusted = sighting.trust === undefined ? await trustByConsole(session, sighting) : ok(sighting);
    if (!trusted.ok) return trusted;
    const { machine, responder, trust } = trusted.value;
    if (responder === undefined || trust === undefined)
      throw new Error(`${machine.name} is trusted but has no address`);
    const twin = found.get(responder.fingerprint)?.machine;
    if (twin !== undefined) {
      return fail("same-machine", `${twin.name} and ${machine.name} are the same machine`, {
        hint: "correct their address or mac in the cluster file",
      });
    }
    const connected = await connectToMachine(session, machine, responder);
    if (!connected.ok) return connected;
    const one = { machine, trust, ...connected.value };
    const claimed = await (trusted.value.isNew ? claimNewMachine : claimIfUnclaimed)(session, one, responder.address);
    if (!claimed.ok) return claimed;
    const store = withUnsavedNode(session.context.store, { address: responder.address, pinned: one.pin });
    if (claimed.value || trusted.value.isNew) await sendRevocationsAfterClaim({ ...session.context, store }, one.pin);
    found.set(responder.fingerprint, one);
  }
  // The operator may have typed the address of a known node.
  session.record.select([...found.values()]);
  return ok([...found.values()]);
}

const toPin = ({ address, fingerprint }: Responder): PinnedNode => ({
  address: formatNodeAddress(address),
  fingerprint,
});

/**
 * Saves a new fingerprint before the claim, so that a claim whose response is lost needs no second visit to the console.
 * The machine may still be the wrong one, so it gets no name and replaces no pin.
 */
async function saveClaim(
  { context: { store, clock } }: ApplySession,
  { pin, trust }: FoundMachine,
  macs: readonly string[] = trust.kind === "netboot" ? [trust.mac] : [],
): Promise<Result<unknown, AppError>> {
  const pins = await store.nodes();
  if (!pins.ok || trust.kind === "pin") return pins;
  const holder = pins.value.find(({ address }) => address === pin.address);
  const claim = { ...pin, pinned: (holder ?? pin).fingerprint, macs: [...macs], trust };
  // A machine that runs from boot media has a new fingerprint after each restart.
  const isSameMachine = (other: MachineClaim): boolean =>
    other.address === pin.address || (macs.length > 0 && isSameJson(other.macs, macs));
  const saved = await replaceClaims(store, isSameMachine, claim);
  return saved.ok && holder === undefined ? store.pin(pin, clock) : saved;
}

/** If the file has no address for the machine, later runs find it by the MAC addresses in its claim. */
async function claimNewMachine(
  session: ApplySession,
  one: FoundMachine,
  address: NodeApiEndpoint,
): Promise<Known<boolean>> {
  const saved = await saveClaim(session, one);
  const claimed = saved.ok ? await claimIfUnclaimed(session, one, address) : saved;
  if (!claimed.ok || one.machine.address !== undefined) return claimed;
  const status = await one.client.get("/v1/node");
  const findable = status.ok ? await saveClaim(session, one, status.value.json.macAddresses) : status;
  return findable.ok ? claimed : findable;
}

/** Polls until every machine has been seen or the time is up. A machine that has been seen is not polled again. */
async function waitForMachines(session: ApplySession): Promise<Result<readonly Sighting[], AppError>> {
  const { context, cluster, netboot, request } = session;
  let sightings: readonly Sighting[] = cluster.machines.flatMap((machine) =>
    isNamedIn(request.skip, machine) ? [] : { machine, isExpected: true },
  );
  const options = { intervalMs: POLL_INTERVAL_MS, timeoutMs: session.waitMs, signal: context.io.signal };
  let failure: AppError | undefined;
  await pollUntil(context.clock, options, async () => {
    sightings = await mapConcurrently(sightings, async (last) => {
      const next = last.isExpected ? await lookForMachine(session, last.machine) : ok(last);
      if (!next.ok) failure ??= next.error;
      return next.ok ? next.value : last;
    });
    failure ??= netboot?.failure();
    return failure !== undefined || sightings.every(({ isExpected }) => !isExpected);
  });
  if (context.io.signal.aborted) return interruptedFailure();
  return failure === undefined ? ok(sightings) : { ok: false, error: failure };
}

async function lookForMachine(session: ApplySession, machine: ClusterMachine): Promise<Result<Sighting, AppError>> {
  const { context, netboot, report } = session;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const { addresses, responders: listed } = await probeRoutesToMachine(session, machine, pins.value);
  const probeElsewhere = machine.address === undefined ? probeNewLeases : probeFormerAddresses;
  const responders = listed.length > 0 ? listed : await probeElsewhere(session, machine, pins.value);
  const mac = netboot === undefined ? undefined : machine.mac;
  for (const responder of responders) {
    const recognized = await recognizeResponder(session, machine, responder);
    if (!recognized.ok || recognized.value.trust !== undefined || recognized.value.isExpected) return recognized;
  }
  const [responder] = responders;
  // A machine that is booting our image can give its proof only once it has claimed itself.
  const isBooting = mac !== undefined && (netboot?.addressesOf(mac) ?? []).length > 0;
  if (responder !== undefined && !isBooting) return ok({ machine, responder, isExpected: false });
  if (mac === undefined && addresses.length === 0) return ok({ machine, isExpected: false });
  const stage = mac === undefined ? undefined : netboot?.stageOf(mac);
  report(machine.name, stage ?? `waiting for a response at ${addresses.map(formatNodeAddress).join(" or ")}`);
  return ok({ machine, isExpected: true });
}

/** Trusts a responder that is pinned or proves that it booted from our media. Any other is returned without `trust`. */
async function recognizeResponder(
  { context, cluster, record, report, initialPins, request }: ApplySession,
  machine: ClusterMachine,
  responder: Responder,
): Promise<Result<Sighting, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const { address, fingerprint } = responder;
  const where = formatNodeAddress(address);
  if (responder.isLocked === true) return err(lockedNodeError(`${machine.name} (${where})`, where));
  const seen = { machine, responder, isExpected: false };
  const claims = await readClaims(context.store);
  if (!claims.ok) return claims;
  const claim = claims.value.find((each) => each.fingerprint === fingerprint);
  if (claim?.trust.kind === "console" || pins.value.some((pin) => pin.fingerprint === fingerprint)) {
    // The machine may have had another name in the file when it was first trusted.
    const first = Object.values(record.get().machines).find(({ trust }) => trust?.fingerprint === fingerprint);
    return ok({ ...seen, trust: (claim ?? first)?.trust ?? { kind: "pin" } });
  }
  const proof = await proveBootedFromMedia(context, address, machine.mac);
  if (!proof.ok) {
    if (proof.error.code === "store") return proof;
    // A machine that is still starting is not ready to give its proof.
    if (proof.error.code === "unreachable") return ok({ ...seen, isExpected: true });
    report(machine.name, `failed to check whether it booted from your media: ${formatErrorOnOneLine(proof.error)}`);
  }
  if (!proof.ok || proof.value === undefined) return ok(seen);
  // Anyone with a copy of the media can give the proof, and a new machine gets a join token.
  const replaced = findRecordedPin(pins.value, record.get(), { name: machine.name }) ?? initialPins.get(machine.name);
  // A record with another hub network may be another site's. findStrangerOnLan checks again once that is known.
  const isSameSite = record.get().hubNetwork === cluster.hub?.network;
  const wasInService = isSameSite && record.get().machines[machine.name]?.wasInService === true;
  if (replaced !== undefined && wasInService && !mayBeReplaced(request, machine))
    return replacedNodeFailure(machine, responder, replaced, request);
  report(machine.name, `booted from your media, at ${where}`);
  const proven = { address, fingerprint: proof.value.fingerprint };
  return ok({ ...seen, responder: proven, trust: proof.value.origin, isNew: true });
}

/** Has the operator read the machine's address, if it is unknown, and its fingerprint from its console. */
async function trustByConsole(session: ApplySession, sighting: Sighting): Promise<Result<Sighting, AppError>> {
  const { context } = session;
  const { machine } = sighting;
  context.io.err(`\nLook at the console of ${machine.name}${machine.mac === undefined ? "" : ` (${machine.mac})`}.\n`);
  let address = sighting.responder?.address;
  if (address === undefined) {
    address = getMachineEndpoint({ address: (await context.io.ask?.("Address on the console: "))?.trim() ?? "" });
    if (address === undefined) return fail("declined", `no valid address for ${machine.name}`);
    const [responder] = await probeAddresses(session, machine, [address]);
    const recognized = responder && (await recognizeResponder(session, machine, responder));
    if (recognized !== undefined && (!recognized.ok || recognized.value.trust !== undefined)) return recognized;
  }
  const target = await context.store.resolve(formatNodeAddress(address));
  const fingerprint = target.ok ? await obtainVerifiedFingerprint(context, target.value, undefined) : target;
  if (!fingerprint.ok) return fingerprint;
  return ok({
    ...sighting,
    responder: { address, fingerprint: fingerprint.value },
    trust: { kind: "console" },
    isNew: true,
  });
}

/** Returns true if the machine was unclaimed. */
async function claimIfUnclaimed(
  { context, report }: ApplySession,
  { machine, pin, client }: FoundMachine,
  address: NodeApiEndpoint,
): Promise<Result<boolean, AppError>> {
  const health = await client.get("/v1/health");
  if (health.ok || health.error.code !== "claim-first") return health.ok ? ok(false) : health;
  const authority = await readOperatorCa(context);
  if (!authority.ok) return authority;
  const { io } = context;
  if (io.ask !== undefined) io.err(`${machine.name} is not claimed yet.\n`);
  const claim = { address, fingerprint: pin.fingerprint, operatorCa: authority.value };
  // `--yes` agrees to the plan, not to a node setting itself up from a document of its own before there is a plan.
  const claimed = await claimNode(context, claim, async (plan) => {
    if (io.ask === undefined) return fail("would-bootstrap", plan);
    io.err(`${plan}\n`);
    const agreed = await askYesNo(context, "Claim the node and let it set itself up as described");
    return agreed ? ok(undefined) : fail("declined", "not confirmed; the node was not claimed");
  });
  if (claimed.ok) {
    report(machine.name, "claimed");
    return ok(true);
  }
  return fail(claimed.error.code, `failed to claim ${machine.name}`, {
    cause: { code: claimed.error.code, message: claimed.error.message },
    hint: `run the same command again on a terminal, or claim it with \`cctl enroll ${pin.address}\``,
  });
}

function notRespondingFailure(session: ApplySession, missing: readonly Sighting[]): Result<never, AppError> {
  const { netboot } = session;
  const details = missing.map(({ machine: { name, address, mac } }) => {
    const stage = mac === undefined ? undefined : netboot?.stageOf(mac);
    return `${name} (${address ?? mac}): ${stage ?? "no response"}`;
  });
  const others = netboot?.unknownMacs() ?? [];
  const seen = `machines that tried to boot from the network, but are not in the file: ${others.join(", ")}`;
  details.push(...explainMissingRoute(session));
  const wayOn = suggestWithoutMachines(
    session,
    missing.map(({ machine }) => machine),
  );
  return fail("unreachable", "timed out waiting for these machines", {
    details: others.length === 0 ? details : [...details, seen],
    hint: `check that each is powered on and has the address or mac in the file; --timeout sets how long to wait${wayOn === undefined ? "" : `; ${wayOn}`}`,
  });
}

const replacedNodeFailure = (
  { name }: ClusterMachine,
  { address, fingerprint }: Responder,
  replaced: PinnedNode,
  { command }: ApplyRequest,
): Result<never, AppError> =>
  fail("replaced-node", `${name} was in service, but a machine with another fingerprint responds in its place`, {
    details: [
      `expected: ${replaced.fingerprint}`,
      `found at ${formatNodeAddress(address)}, booted from your media: ${fingerprint}`,
    ],
    hint: `if it booted the media by mistake, boot it from its disk; if it was added again from another store, run \`cctl trust ${formatNodeAddress(address)}\`; if the whole cluster is lost, add --restore; to create an empty one instead, run \`cctl forget ${replaced.address}\` first; if you erased or replaced only ${name}: ${command} --replace ${name}`,
  });

async function noTerminalFailure({ context }: ApplySession, untrusted: readonly Sighting[]): Promise<Known<never>> {
  const details = await mapConcurrently(untrusted, async ({ machine: { name }, responder }) => {
    if (responder === undefined) return `${name}: its address is unknown; add it to the file`;
    const address = formatNodeAddress(responder.address);
    return (await isClaimed(context, responder))
      ? `${name} is already claimed: cctl trust ${address} --fingerprint SHA256:…`
      : `${name}: cctl enroll ${address} --code CODE --fingerprint SHA256:…`;
  });
  return fail("not-enrolled", "these machines must be checked against their consoles, and there is no terminal", {
    details,
    hint: "run these commands first; a new machine needs neither if it boots with --netboot or from an ISO made by `cctl iso customize`",
  });
}

/** Only a claimed node asks for a certificate. The responder is not trusted yet, so it is sent none. */
async function isClaimed({ openConnection, io }: CctlContext, { address, fingerprint }: Responder): Promise<boolean> {
  const opened = await openConnection({ address, fingerprint, timeoutMs: connectTimeoutMs, signal: io.signal });
  if (!opened.ok) return false;
  const response = await opened.value.call({ method: "GET", path: "/v1/health", idleTimeoutMs: connectTimeoutMs });
  return response.ok && response.value.status === 401;
}
