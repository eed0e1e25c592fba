/** Pure logic that turns successive polls of WireGuard peers into probes to send and events to emit. */
import type { WireguardSpec } from "../config/document.ts";
import { splitEndpoint } from "./endpoints.ts";
import type { WireguardInterfaceStatus, WireguardPeerStatus } from "./model.ts";
import type { WireguardPeerHistory, PeerState } from "./peers.ts";
import {
  WIREGUARD_DEFAULT_MTU,
  hasWireguardSession,
  isPeerProblemState,
  diagnoseWireguardPeer,
  findWireguardPeerStatus,
  formatPeerLabel,
  selectMtuProbeAddress,
} from "./peers.ts";

export type WatchedOverlay = Pick<WireguardSpec, "name" | "address" | "mtu" | "peers">;

export interface WireguardPeerWatchState extends WireguardPeerHistory {
  readonly overlay: string;
  readonly publicKey: string;
  /** The peer's state at the last poll. A problem is reported only when two consecutive polls agree. */
  readonly seen?: PeerState;
  readonly told?: PeerState;
  /** The time of the last ping, in Unix seconds. `sizedAt` is the same for the last MTU probe. */
  readonly pingedAt?: number;
  readonly sizedAt?: number;
}

/** The state of the WireGuard watch for all peers. It survives daemon restarts but not reboots. */
export type OverlayWatchState = readonly WireguardPeerWatchState[];

/** A request to ping a peer with two packets: small ones (`ping`) or ones of the overlay's full MTU (`size`). */
export interface WireguardPingRequest {
  readonly kind: "ping" | "size";
  readonly overlay: string;
  readonly publicKey: string;
  readonly target: string;
  /** The size of the whole packet. Used only by `size` probes. */
  readonly bytes: number;
}

export interface OverlayEvent {
  readonly kind: "overlay-peer";
  readonly severity: "info" | "warning";
  readonly message: string;
}

const PING_INTERVAL_SECONDS = 600;
const MTU_PROBE_INTERVAL_SECONDS = 1_800;
/** A path with too small an MTU is probed more often, because an operator who is fixing it wants to see the result. */
const NARROW_PROBE_INTERVAL_SECONDS = 300;
/** This limit keeps the load low when many peers connect or disconnect at once. */
const MAX_PROBES_PER_POLL = 4;

/**
 * Processes one poll of the WireGuard interfaces, and returns the new watch state, the probes that are due and the
 * events to emit.
 */
export function evaluateOverlayPoll(
  memory: OverlayWatchState,
  specs: readonly WatchedOverlay[],
  interfaces: readonly WireguardInterfaceStatus[],
  nowSeconds: number,
): {
  readonly memory: OverlayWatchState;
  readonly probes: readonly WireguardPingRequest[];
  readonly events: readonly OverlayEvent[];
} {
  const events: OverlayEvent[] = [];
  const probes: WireguardPingRequest[] = [];
  const peers = specs
    // Skip an interface that does not exist yet or that networkd has dropped, because nothing is known about its peers.
    .filter(({ name }) => interfaces.some((each) => each.name === name))
    .flatMap((spec) => spec.peers.map((peer) => ({ spec, peer })));
  const next = peers.map(({ spec, peer }): WireguardPeerWatchState => {
    const status = findWireguardPeerStatus(interfaces, spec.name, peer.publicKey);
    const before = findWireguardPeerWatchState(memory, spec.name, peer.publicKey);
    const now = dropStaleFacts(before, status, nowSeconds);
    const ownKey = interfaces.find(({ name }) => name === spec.name)?.publicKey;
    const { state, cause } = diagnoseWireguardPeer({ ...spec, ownKey }, peer, status, now, nowSeconds);
    const probe = dueProbe(spec, peer, status, { ...now, seen: state }, nowSeconds);
    if (probe !== undefined) probes.push(probe);
    const shouldReport =
      state !== before.told && (state === "up" || (isPeerProblemState(state) && state === before.seen));
    if (shouldReport) {
      const what = `overlay ${spec.name}: peer ${formatPeerLabel(peer)}`;
      events.push({
        kind: "overlay-peer",
        severity: state === "up" ? "info" : "warning",
        message: state === "up" ? `${what} is connected` : `${what}: ${cause ?? state}`,
      });
    }
    return { ...now, seen: state, ...(shouldReport ? { told: state } : {}) };
  });
  return { memory: next, probes: probes.slice(0, MAX_PROBES_PER_POLL), events };
}

/** Records the result of a probe in the watch state. Pass undefined for an inconclusive result. */
export function withWireguardProbeResult(
  memory: OverlayWatchState,
  probe: WireguardPingRequest,
  didReply: boolean | undefined,
  nowSeconds: number,
): OverlayWatchState {
  return memory.map((peer) => {
    if (peer.overlay !== probe.overlay || peer.publicKey !== probe.publicKey) return peer;
    if (probe.kind === "ping") {
      return { ...peer, pingedAt: nowSeconds, ...(didReply === undefined ? {} : { answersPing: didReply }) };
    }
    const { takesFullSize: _, ...rest } = peer;
    return { ...rest, sizedAt: nowSeconds, ...(didReply === undefined ? {} : { takesFullSize: didReply }) };
  });
}

export const findWireguardPeerWatchState = (
  memory: OverlayWatchState,
  overlay: string,
  publicKey: string,
): WireguardPeerWatchState =>
  memory.find((peer) => peer.overlay === overlay && peer.publicKey === publicKey) ?? { overlay, publicKey };

/** Returns true if data is sent to the peer without a response. Only then are its other addresses tried. */
export function hasUnansweredTraffic({ sentAtLoss }: WireguardPeerHistory, status: WireguardPeerStatus): boolean {
  return status.latestHandshake === undefined
    ? status.sentBytes > 0
    : status.sentBytes > (sentAtLoss ?? status.sentBytes);
}

/** Drops the probe results that no longer apply once a session has started or ended. */
function dropStaleFacts(
  before: WireguardPeerWatchState,
  status: WireguardPeerStatus | undefined,
  nowSeconds: number,
): WireguardPeerWatchState {
  if (status === undefined) return before;
  if (hasWireguardSession(status, nowSeconds)) {
    const { sentAtLoss: _, answersPing: __, pingedAt: ___, ...rest } = before;
    return rest;
  }
  const { takesFullSize: _, sizedAt: __, ...rest } = before;
  return status.latestHandshake === undefined ? rest : { ...rest, sentAtLoss: before.sentAtLoss ?? status.sentBytes };
}

const UNRESPONSIVE_STATES = new Set<PeerState>(["silent", "unreachable", "stale"]);

function dueProbe(
  spec: WatchedOverlay,
  peer: WatchedOverlay["peers"][number],
  status: WireguardPeerStatus | undefined,
  { seen, pingedAt, sizedAt }: WireguardPeerWatchState,
  nowSeconds: number,
): WireguardPingRequest | undefined {
  const base = { overlay: spec.name, publicKey: peer.publicKey, bytes: spec.mtu ?? WIREGUARD_DEFAULT_MTU };
  const isDue = (at: number | undefined, intervalSeconds: number): boolean =>
    at === undefined || nowSeconds - at >= intervalSeconds;
  if (seen !== undefined && UNRESPONSIVE_STATES.has(seen)) {
    const target = splitEndpoint(status?.endpoint ?? "")?.host;
    return target !== undefined && isDue(pingedAt, PING_INTERVAL_SECONDS)
      ? { ...base, kind: "ping", target }
      : undefined;
  }
  if (seen !== "up" && seen !== "narrow") return undefined;
  const target = selectMtuProbeAddress(spec, peer);
  const intervalSeconds = seen === "narrow" ? NARROW_PROBE_INTERVAL_SECONDS : MTU_PROBE_INTERVAL_SECONDS;
  return target !== undefined && isDue(sizedAt, intervalSeconds) ? { ...base, kind: "size", target } : undefined;
}

/**
 * Returns a ping(8) command that sends two packets. With `bytes`, they have that size including headers and may not be
 * fragmented.
 */
export function pingArgv(
  target: string,
  options: { readonly device?: string; readonly bytes?: number } = {},
): string[] {
  const headers = target.includes(":") ? 48 : 28;
  return [
    "ping",
    "-nq",
    "-c2",
    "-W2",
    ...(options.bytes === undefined ? [] : ["-Mdo", `-s${options.bytes - headers}`]),
    ...(options.device === undefined ? [] : [`-I${options.device}`]),
    target,
  ];
}
