/**
 * Finds and validates the node's document, then waits until the node is allowed to apply it. Every console shows what
 * the node is waiting for. Only the network is configured during the wait, because at a site without DHCP nobody could
 * reach the node to claim it otherwise.
 */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { BootstrapServices, FoundDocument } from "./bootstrap-services.ts";
import { CLOUD_INIT_MERGED_CONFIG_PATH } from "../../config/sources/find-document.ts";
import { appError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { err, ok } from "../../lib/core/result.ts";
import { validateNewOperatorCa } from "../../lib/pki/authority.ts";
import {
  findDateError,
  checkAtRightTime,
  parseFirstBootDocument,
  attemptWithClockCheck,
} from "../../provision/first-boot/certificate-dates.ts";
import { resolveSecrets } from "../../provision/first-boot/read-inputs.ts";
import { isClockSynced, isClockVerified } from "../../provision/machine/read-clock.ts";
import { type FirstBootNetworkDependencies, createFirstBootNetworkSetup } from "../../provision/first-boot/network.ts";
import { hasNetworkSettings } from "../../render/network.ts";
import { importSeedSecrets } from "../../provision/machine/store-secrets.ts";
import { watchInputFile } from "./input-files.ts";
import { createNetworkWait } from "./node-link.ts";
import { createBootstrapRemoteWait } from "./remote-wait.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { isAwaitingClaimAfterReKey } from "../node/identity/re-key.ts";
import { isDocumentFromApi } from "../node/document/own-document.ts";

export interface ValidatedBootstrapDocument {
  readonly document: Document;
  readonly found: FoundDocument;
  /** Set if a certificate in the document was not valid by the clock, so that its dates must be checked again. */
  readonly awaitsTime?: true;
}

/** The result when no source has a document. `looked` lists the locations that were searched. */
export interface DocumentNotFound {
  readonly document?: undefined;
  readonly looked: readonly string[];
}

const pollMs = 1_000;
const retryMs = 10_000;

export const AWAITING_CLAIM_MESSAGE = "waiting for a claim with a new document: this node was reset";

/** Describes what a node waits for after a reset, which may have kept its claim. */
export const describeHoldAfterReset = ({ claim }: BootstrapServices["state"]): string =>
  claim.get() === undefined ? AWAITING_CLAIM_MESSAGE : "waiting for a new document: this node was reset";

/**
 * Returns true if the node was reset and has not been given a new document. Document sources 2 to 4 are not even
 * searched then, because they describe the node as it was before the reset.
 */
export async function isAwaitingDocumentAfterReset({
  host,
  state,
  paths,
}: Pick<BootstrapServices, "host" | "state" | "paths">): Promise<boolean> {
  if (state.meta.get("held") === undefined) return false;
  const configStat = await host.files.stat(paths.config);
  return configStat.ok && configStat.value === null;
}

export async function findAndValidateDocument(
  services: BootstrapServices,
): Promise<Result<ValidatedBootstrapDocument | DocumentNotFound, AppError>> {
  const { host, reporter, signal } = services;
  for (;;) {
    const { outcome: source, timeWaitMessage } = await attemptWithClockCheck(
      host,
      () => services.findDocument(),
      (result) => (result.kind === "failed" ? findDateError(result.error) : undefined),
    );
    // Report the notes even if no document was found, because a misspelled kernel argument may be the reason.
    for (const note of source.notes) reporter.warn(note);
    if (source.kind === "none") return ok({ looked: source.looked ?? [] });
    if (source.kind === "found") {
      const rehearsal = readRehearsalRecord(services.state.meta);
      if (rehearsal !== undefined && rehearsal.documentSha256 !== source.sha256) {
        return fail("rehearsal", `this node is a rehearsal, so it refuses the document from ${source.origin}`, {
          hint: "run `cctl restore --rehearse` again, or end the rehearsal with `cctl reset`",
        });
      }
      const taken = await importSeedSecrets(host, source.secrets);
      return taken.ok ? validateFoundDocument(services, source) : taken;
    }
    if (!source.retryable && timeWaitMessage === undefined) return err(source.error);
    const message = timeWaitMessage ?? `waiting for the document: ${formatErrorChain(source.error)}`;
    reporter.emit({ state: "waiting", message });
    await host.clock.sleep(retryMs, signal);
    if (signal?.aborted === true) return fail("stopped", "stopped while waiting for the document");
  }
}

const parseFound = ({ host, state }: Pick<BootstrapServices, "host" | "state">, found: FoundDocument) =>
  parseFirstBootDocument(host, { ...found, isAccepted: isDocumentFromApi(state, found.sha256) });

export async function validateFoundDocument(
  services: Pick<BootstrapServices, "host" | "state" | "reporter">,
  found: FoundDocument,
): Promise<Result<ValidatedBootstrapDocument, AppError>> {
  const { findings, document, timeWaitMessage } = await parseFound(services, found);
  const isHandledByCloudInit = found.origin === CLOUD_INIT_MERGED_CONFIG_PATH;
  for (const finding of findings) {
    if (finding.severity !== "warning" || (finding.code === "foreign-keys" && isHandledByCloudInit)) continue;
    services.reporter.warn(formatFinding(finding));
  }
  if (document === undefined) return invalidDocumentFailure(found, findings);
  return ok({ document, found, ...(timeWaitMessage !== undefined && { awaitsTime: true }) });
}

const lastDateChecks = new WeakMap<FoundDocument, { readonly clock: string; readonly message: string }>();

/**
 * Checks the dates in the document again. Returns a message while they do not agree with the clock. The check parses the
 * whole document, so it is repeated only once a minute, or when the clock has been set.
 */
export async function findDateBlocker(
  { host, state }: Pick<BootstrapServices, "host" | "state">,
  { found, awaitsTime }: ValidatedBootstrapDocument,
): Promise<Result<string | undefined, AppError>> {
  if (awaitsTime === undefined) return ok(undefined);
  const clock = `${await isClockVerified(host)} ${Math.floor(host.clock.nowMs() / 60_000)}`;
  const last = lastDateChecks.get(found);
  if (last?.clock === clock) return ok(last.message);
  const { findings, document, timeWaitMessage } = await parseFound({ host, state }, found);
  if (timeWaitMessage !== undefined) lastDateChecks.set(found, { clock, message: timeWaitMessage });
  return document === undefined ? invalidDocumentFailure(found, findings) : ok(timeWaitMessage);
}

function invalidDocumentFailure(found: FoundDocument, findings: readonly Finding[]): Result<never, AppError> {
  const problems = findings.filter((finding) => finding.severity === "error");
  return fail("invalid-document", `the document from ${found.origin} is invalid; nothing was changed`, {
    details: problems.flatMap((finding) => formatFinding(finding).split("\n")),
    hint: "correct the document, then run 'cctl apply' or reboot the node",
  });
}

/**
 * Waits until nothing blocks provisioning. The claim or document may already be there, or may arrive through the API at
 * any time. After a wait the document is read again, and an unreadable one is an error rather than a reason to use the
 * older one.
 */
export async function waitUntilProvisioningAllowed(
  services: BootstrapServices,
  first: ValidatedBootstrapDocument,
): Promise<Result<ValidatedBootstrapDocument, AppError>> {
  const { host, reporter, signal } = services;
  let current = first;
  const hasFileChanged = await watchInputFile(host, services.paths.config);
  let hasWaited = false;
  let network = prepareNetwork(services, current);
  for (;;) {
    const links = await network.setUp();
    if (!links.ok) return links;
    const claimed = await claimByDocument(services, current.document);
    if (!claimed.ok) return claimed;
    // The dates are checked after the network is up, because only the document's network may reach an NTP server.
    const dates = await findDateBlocker(services, current);
    if (!dates.ok) return dates;
    const blocker =
      links.value ??
      (dates.value === undefined ? findProvisioningBlocker(services, current) : undefined) ??
      (await network.findBlocker()) ??
      dates.value ??
      (await findTimeSyncBlocker(services, current));
    if (blocker === undefined && !hasWaited) return ok(current);
    hasWaited = true;
    if (blocker !== undefined) {
      reporter.emit({ state: "waiting", message: blocker });
      await host.clock.sleep(pollMs, signal);
      if (signal?.aborted === true) return fail("stopped", "stopped while waiting for a claim or a document");
      if (!(await hasFileChanged())) continue;
    }
    const next = await reloadDocument(services, current);
    if (!next.ok) return next;
    // An unchanged document has already passed the checks. A different one may have to wait for its own reasons.
    const isUnchanged = next.value.found.sha256 === current.found.sha256;
    if (isUnchanged && blocker === undefined) return next;
    current = next.value;
    if (!isUnchanged) network = prepareNetwork(services, current);
  }
}

const prepareNetwork = (services: BootstrapServices, { document, found }: ValidatedBootstrapDocument) => ({
  setUp: createFirstBootNetworkSetup(bootstrapNetworkDependencies(services), document),
  findBlocker: createNetworkWait(services, document, found.sha256),
});

/** Reads the document again, because the claim may have come with a new one. */
async function reloadDocument(
  services: BootstrapServices,
  current: ValidatedBootstrapDocument,
): Promise<Result<ValidatedBootstrapDocument, AppError>> {
  const reloaded = await findAndValidateDocument(services);
  if (!reloaded.ok) return reloaded;
  return reloaded.value.document === undefined
    ? fail("document-gone", `the document from ${current.found.origin} is no longer available`)
    : ok(reloaded.value);
}

/**
 * The wait for NTP happens here rather than in the clock step, because at this point a document with a wrong NTP server
 * can still be replaced.
 */
async function findTimeSyncBlocker(
  { host }: BootstrapServices,
  { document }: ValidatedBootstrapDocument,
): Promise<string | undefined> {
  if (document.time?.wait !== true || (await isClockSynced(host))) return undefined;
  return "waiting for an NTP server to respond (time.wait is set)";
}

export const bootstrapNetworkDependencies = ({
  host,
  paths,
  state,
  reporter,
}: BootstrapServices): FirstBootNetworkDependencies => ({
  host,
  paths,
  report: (message) => reporter.emit({ state: "running", message }),
  warn: (message) => {
    reporter.warn(message);
    state.events.add({ atMs: host.clock.nowMs(), kind: "bootstrap", severity: "warning", message });
  },
});

/** For network changes before the search for a document. The API holds a claim back during them instead of refusing it. */
export const preparationNetworkDependencies = (services: BootstrapServices): FirstBootNetworkDependencies => ({
  ...bootstrapNetworkDependencies(services),
  report: (message) => services.reporter.emit({ state: "running", isPreparing: true, message }),
});

/**
 * Returns a message that says what the node must wait for before it applies this document, or undefined if it can
 * proceed.
 */
export function findProvisioningBlocker(
  services: Pick<BootstrapServices, "state" | "paths">,
  { document, found }: ValidatedBootstrapDocument,
): string | undefined {
  const { state, paths } = services;
  const isClaimed = state.claim.get() !== undefined;
  const isFromApi = isDocumentFromApi(state, found.sha256);
  if (state.meta.get("held") !== undefined && !(isClaimed && found.origin.includes(paths.config)))
    return describeHoldAfterReset(state);
  const { api } = document;
  const isMaintenance = api?.enabled === true && api.operatorCA === undefined && api.operatorCAFrom === undefined;
  if (isMaintenance && !isClaimed) return "waiting to be claimed";
  if (document.role === undefined) return "waiting for a document with a role";
  if (api?.awaitConfig === true && !isFromApi) return "waiting for a document through the API";
  return undefined;
}

/**
 * Claims the node for the operator CA in the document. An existing claim is never replaced. A CA that is not valid yet
 * claims the node, so that its owner can see the wait and set the clock. One that seems to have expired does not.
 */
async function claimByDocument(services: BootstrapServices, document: Document): Promise<Result<void, AppError>> {
  const { host, state, reporter } = services;
  // A node that was reset cannot be claimed by its own document. An operator must claim it with the claim code.
  const isHeldBack = state.meta.get("held") !== undefined;
  if (state.claim.get() !== undefined || isAwaitingClaimAfterReKey(state) || isHeldBack) return ok(undefined);
  let pem = document.api?.operatorCA;
  const source = document.api?.operatorCAFrom;
  if (pem === undefined && source !== undefined) {
    const report = (message: string): void => reporter.emit({ state: "waiting", message });
    const field = { path: "api.operatorCAFrom", source };
    const resolved = await resolveSecrets(host, [field], {
      report,
      document,
      waitForRemote: await createBootstrapRemoteWait(services, document),
      ...(services.signal && { signal: services.signal }),
    });
    if (!resolved.ok) return resolved;
    pem = resolved.value.get(field.path)?.reveal();
  }
  if (pem === undefined) return ok(undefined);
  const waitFor = await createBootstrapRemoteWait(services, document);
  const authority = await checkAtRightTime(host, waitFor, () => validateNewOperatorCa(pem, host.clock.nowMs()));
  if (!authority.ok) return authority;
  const atMs = host.clock.nowMs();
  const { fingerprint } = authority.value;
  const recorded = state.claim.record({ operatorCA: pem, fingerprint, atMs, by: "document" });
  // An enrollment won the race. The node now has an owner, which is all that this function needs.
  if (!recorded.ok) return ok(undefined);
  state.events.add({
    atMs,
    kind: "claimed",
    severity: "info",
    message: `node claimed by operator CA ${fingerprint} from the document`,
  });
  return ok(undefined);
}

/**
 * Finds the document for an installation, and waits until its dates agree with the clock. A live system does not apply
 * the document's network, which may be the only way to an NTP server, so such a document waits at first boot instead.
 */
export async function findInstallDocument(
  services: BootstrapServices,
): Promise<Result<ValidatedBootstrapDocument | DocumentNotFound, AppError>> {
  const { host, reporter, signal } = services;
  for (;;) {
    const hasFileChanged = await watchInputFile(host, services.paths.config);
    const obtained = await findAndValidateDocument(services);
    if (!obtained.ok || obtained.value.document === undefined) return obtained;
    const { document, awaitsTime } = obtained.value;
    if (!awaitsTime || document.install === undefined || hasNetworkSettings(document)) return obtained;
    while (!(await hasFileChanged())) {
      const dates = await findDateBlocker(services, obtained.value);
      if (!dates.ok) return dates;
      if (dates.value === undefined) return obtained;
      reporter.emit({ state: "waiting", message: dates.value });
      await host.clock.sleep(pollMs, signal);
      if (signal?.aborted === true) return fail("stopped", "stopped while waiting for the right time");
    }
  }
}

function formatErrorChain(error: AppError): string {
  return error.cause === undefined ? error.message : `${error.message}: ${formatErrorChain(error.cause)}`;
}

/** Combines all error findings of a plan into a single error. */
export const planFindingsToError = (
  findings: readonly Parameters<typeof formatFinding>[0][],
  isNetworkSet = false,
): AppError =>
  appError(
    "refused",
    `cannot apply the document to this machine; nothing ${isNetworkSet ? "but the network " : ""}was changed`,
    {
      details: findings
        .filter((finding) => finding.severity === "error")
        .flatMap((finding) => formatFinding(finding).split("\n")),
      hint: "correct the document or the machine, then run 'cctl apply', or 'cctl retry' if no disk was refused",
    },
  );
