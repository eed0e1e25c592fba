import { formatError } from "../../lib/core/app-error.ts";
import { isClockSynced } from "../../provision/machine/read-clock.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import type { ApiAccessSettings } from "../node/document/own-document.ts";
import { readApiAccessSettings } from "../node/document/own-document.ts";
import { acceptsClaimInService } from "../node/identity/late-claim.ts";
import { isAwaitingClaimAfterReKey } from "../node/identity/re-key.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import type { ApiServices } from "./services.ts";

const POLL_MS = 1_000;
/** Once the node is claimed, only the end of an operation can turn the API off. */
const IDLE_POLL_MS = 5_000;
const DOCUMENT_RECHECK_MS = 15_000;
const TIME_FLOOR_INTERVAL_MS = 3_600_000;
/** The daemon waits this long before it stops, so that the client that confirmed the change gets its response. */
const RESPONSE_GRACE_MS = 1_000;

interface OwnDocumentWatch {
  readonly services: ApiServices;
  readonly state: NodeStateStore;
  readonly mode: ApiAccessSettings | undefined;
  readonly findOwn: ApiServices["config"]["findOwn"];
  readonly emit: (text: string) => void;
  readonly signal: AbortSignal;
}

/**
 * Watches the node's document for API settings. Until the node is claimed or in service, a document may still appear at
 * a URL or in a file, and may claim the node, waive the claim code or disable the API. Later, a confirmed apply may
 * disable it. Returns when the daemon should stop, with true if the API was disabled.
 */
export async function watchDocumentApiSettings({
  services,
  state,
  mode,
  findOwn,
  emit,
  signal,
}: OwnDocumentWatch): Promise<boolean> {
  const { host, enrollment } = services;
  let next = mode;
  const readDocument = createCurrentDocumentReader(state);
  /** The apply that disabled the API must have finished first. */
  const isTurnedOff = (): boolean =>
    state.baseline.get() !== undefined &&
    readDocument()?.document.api?.enabled === false &&
    state.operations.running() === undefined;
  let lastProblem = "";
  let lastText = await readLocalDocument(services);
  let isSettled = mode !== undefined && mode.problem === undefined;
  let floorAtMs = host.clock.monotonicMs();
  let isClaimable = enrollment !== undefined;
  for (let waitedMs = 0; !signal.aborted;) {
    if (isClaimable) {
      if (next?.isEnabled === false) return true;
      if (next?.claim !== undefined) claimByDocument(state, next.claim, host.clock.nowMs());
      if (next !== undefined) await enrollment?.setInsecure(next.isInsecure);
      const problem = next?.problem === undefined ? "" : formatError(next.problem);
      if (problem !== "" && problem !== lastProblem) emit(problem);
      lastProblem = problem;
      next = undefined;
    }
    if (host.clock.monotonicMs() - floorAtMs > TIME_FLOOR_INTERVAL_MS) {
      floorAtMs = host.clock.monotonicMs();
      // Only a synchronized time is recorded. A clock that is wrong by itself must not make every certificate look
      // expired.
      if (services.stateProblem === undefined && (await isClockSynced(host)))
        raiseTimeFloor(state, host.clock.nowMs(), emit);
    }
    const isBusy = falseIfUnreadable(() => state.operations.running() !== undefined);
    await host.clock.sleep(isClaimable || isBusy ? POLL_MS : IDLE_POLL_MS, signal);
    waitedMs += POLL_MS;
    if (falseIfUnreadable(isTurnedOff)) {
      await host.clock.sleep(RESPONSE_GRACE_MS, signal);
      return true;
    }
    // Once the node is claimed, even by bootstrap, the claim code is removed from the consoles.
    const isMember = (): boolean => state.baseline.get() !== undefined && !acceptsClaimInService(state);
    if (isClaimable && (state.claim.get() !== undefined || isMember())) {
      await enrollment?.close();
      isClaimable = false;
    }
    if (isClaimable && waitedMs >= DOCUMENT_RECHECK_MS && !signal.aborted) {
      waitedMs = 0;
      const text = await readLocalDocument(services);
      // A URL that has responded is not fetched again, but a change to the local file is picked up.
      if (isSettled && text === lastText) continue;
      lastText = text;
      next = await readApiAccessSettings(host, await findOwn(), {
        isClaimed: isAwaitingClaimAfterReKey(state) || state.baseline.get() !== undefined,
        signal,
      });
      isSettled = next.problem === undefined;
    }
  }
  return false;
}

/** An exception here would end the daemon, which cannot start again on a filesystem that has shut down. */
function falseIfUnreadable(read: () => boolean): boolean {
  try {
    return read();
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    return false;
  }
}

/** If the disk is full, the time floor stays unchanged until the next hourly attempt. */
function raiseTimeFloor({ meta }: NodeStateStore, toMs: number, emit: OwnDocumentWatch["emit"]): void {
  try {
    meta.raiseTimeFloor(toMs);
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    emit(`failed to record the current time (${thrown.code})`);
  }
}

async function readLocalDocument({ host, paths }: ApiServices): Promise<string> {
  const text = await host.files.readText(paths.config, { maxBytes: 2 * 1024 * 1024 });
  return text.ok ? text.value : "";
}

function claimByDocument(state: NodeStateStore, claim: NonNullable<ApiAccessSettings["claim"]>, atMs: number): void {
  if (!state.claim.record({ ...claim, atMs }).ok) return;
  const message = `the node's document claimed it for the operator CA ${claim.fingerprint}`;
  state.events.add({ atMs, kind: "claimed", severity: "info", message });
}
