/** Leaves a kubeconfig that reaches the cluster, without losing the content of an existing file. */
import { getVirtualIp, overlayNodeAddress } from "../../../k0s/addresses.ts";
import type { ApiServerRoute } from "../../../lib/core/api-server-probe.ts";
import { type AppError, appError, fail } from "../../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { ignoreKubeconfig } from "../../actions/keep-out-of-git.ts";
import type { CctlContext } from "../../cli/context.ts";
import { EMERGENCY_KEY, describeGrant } from "../../output/kubeconfig-grants.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { createProgressLine } from "../../shell/follow.ts";
import { type KubeconfigLogin, decodeBase64, findKubeconfigLogin, isEmergencyKey } from "./credentials.ts";
import { FORWARDING_HOSTS, isBehindForwardedPorts } from "./forwarded.ts";
import { discardKubeconfig, findKubeconfigSource, type IssuedKubeconfig, issueKubeconfig } from "./source.ts";
import { readStoredKubeconfig, storeKubeconfig } from "./stored.ts";
import { probeAtReachedAddresses } from "./tunnel.ts";
import { type ClusterPlan, isController } from "../model.ts";
import type { ApplySession } from "../session.ts";
import { printWarnings } from "../../shell/print-warnings.ts";

/** The retries allow for an API server that has just restarted, and for a virtual IP that is moving. */
const RETRY = { timeoutMs: 30_000, intervalMs: 2_000 };
const PROBE_TIMEOUT_MS = 10_000;

const NOT_CHECKED = appError("kubeconfig", "the nodes are reached through forwarded ports");

const UNUSABLE_REASONS = {
  expired: "had an expired certificate",
  revoked: "was revoked, or is newer than the backup that was restored",
  missing: "had no credentials for this cluster",
} as const;

interface KubeconfigFile {
  readonly path: string;
  readonly existing: string | undefined;
  readonly own: KubeconfigLogin | undefined;
}

type Probe = (login: KubeconfigLogin) => Promise<Result<void, AppError>>;

interface Choice {
  /** Why the existing file is replaced, as the rest of a sentence about it. Absent if it is kept. */
  readonly replacedBecause?: string;
  /** The outcome of connecting with the chosen file. */
  readonly reached: Result<void, AppError>;
}

/** Never puts a key into a file that Git tracks. That fails the run, but only after the machines have been changed. */
export async function writeUntrackedKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  path: string,
): Promise<Result<unknown, AppError>> {
  const ignored = await ignoreKubeconfig(session.context, path, session.secretSources.directory);
  if (ignored.ok) return writeKubeconfig(session, plan, path);
  return err({ ...ignored.error, message: `all machines match the file, but ${ignored.error.message}` });
}

/**
 * Keeps an existing file that reaches this cluster. Any other file is copied to FILE.old first. Fails, with the file
 * in place, if it does not reach the API server. A server behind forwarded ports is not checked.
 */
async function writeKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  path: string,
): Promise<Result<unknown, AppError>> {
  const { context } = session;
  const { files, io, clock } = context;
  const read = await files.readText(path);
  if (!read.ok && read.error.code !== "ENOENT") return read;
  const existing = read.ok ? read.value : undefined;
  const source = await retry(context, () => findKubeconfigSource(session, plan), isKubernetesUp);
  if (io.signal.aborted) return fail("interrupted", "interrupted");
  if (!source.ok) return source;
  const { listed } = source.value;
  const findOwn = (authority: string): KubeconfigLogin | undefined =>
    findKubeconfigLogin(existing ?? "", authority, clock.nowMs(), listed.grants);

  const isWorking = async (login: KubeconfigLogin): Promise<boolean> =>
    login.status === "usable" &&
    login.credentials !== undefined &&
    !bypassesEndpoint(login.route, plan) &&
    isSettled(await createProbe(session, plan, listed.authority)(login));

  // A file that plainly works needs no new grant, so a run that changes nothing writes nothing to the cluster.
  const own = findOwn(listed.authority);
  if (own !== undefined && (await isWorking(own))) {
    if (isEmergencyKey(own))
      io.err(`cctl: note: ${path} is ${EMERGENCY_KEY}; to get one that can, remove it and run the command again\n`);
    if (!canProbe(session, plan, own.route)) noteUnchecked(context, path, own.route);
    return ok(undefined);
  }

  const offer = (candidate: IssuedKubeconfig): Promise<Result<unknown, AppError>> =>
    keepOrReplaceFile(session, plan, { path, existing, own: findOwn(candidate.authority) }, candidate);
  const stored = await readStoredKubeconfig(session, source.value);
  if (stored !== undefined && (await isWorking(stored.login))) return offer(stored);

  const issued = await retry(context, () => issueKubeconfig(context, source.value), isKubernetesUp);
  if (!issued.ok) return issued;
  const { kubeconfig, login, grant } = issued.value;
  // If the new key fares no better at the same address, every failing run would otherwise leave another one behind.
  const isNoBetter = stored?.server === login.route.server && !(await isWorking(login));
  const result = await offer(isNoBetter ? stored : issued.value);
  const saved = await files.readText(path);
  const isUnused = saved.ok ? saved.value !== kubeconfig : saved.error.code === "ENOENT";
  if (isUnused) await discardKubeconfig(issued.value);
  else {
    io.err(`cctl: note: issued a new key in ${path}: ${describeGrant(grant)}; to get none, pass --no-kubeconfig\n`);
    await storeKubeconfig(session, kubeconfig);
  }
  return result;
}

const isKubernetesUp = (result: Result<unknown, AppError>): boolean => result.ok || result.error.code !== "kubernetes";

function retry<T>(context: CctlContext, attempt: () => Promise<T>, isDone: (result: T) => boolean): Promise<T> {
  const show = createProgressLine(context);
  return pollUntil(context.clock, { ...RETRY, signal: context.io.signal }, attempt, (result) => {
    if (!isDone(result)) show("waiting for the Kubernetes API, to check the kubeconfig");
    return isDone(result);
  }).finally(() => show(undefined));
}

const canProbe = (session: ApplySession, plan: ClusterPlan, { server, proxyUrl }: ApiServerRoute): boolean =>
  proxyUrl !== undefined || !isBehindForwardedPorts(session, plan, hostOf(server));

const isUnchecked = (reached: Result<void, AppError>): boolean => !reached.ok && reached.error === NOT_CHECKED;

/** Returns true if another attempt could not improve the outcome. */
const isSettled = (reached: Result<void, AppError>): boolean => reached.ok || isUnchecked(reached);

const createProbe =
  (session: ApplySession, plan: ClusterPlan, authority: string, fallback?: KubeconfigLogin): Probe =>
  async ({ route, credentials = fallback?.credentials }) => {
    if (!canProbe(session, plan, route)) return err(NOT_CHECKED);
    return probeAtReachedAddresses(
      session,
      plan,
    )({
      ...route,
      ...credentials,
      authority: decodeBase64(authority),
      timeoutMs: PROBE_TIMEOUT_MS,
      signal: session.context.io.signal,
    });
  };

async function keepOrReplaceFile(
  session: ApplySession,
  plan: ClusterPlan,
  { path, existing, own }: KubeconfigFile,
  issued: IssuedKubeconfig,
): Promise<Result<unknown, AppError>> {
  const { context } = session;
  const { io } = context;
  const probe = createProbe(session, plan, issued.authority, issued.login);
  if (own?.status !== "usable") {
    const written = await replaceFile(context, path, existing, issued, UNUSABLE_REASONS[own?.status ?? "missing"]);
    if (!written.ok) return written;
    const reached = await retry(context, () => probe(issued.login), isSettled);
    return explainUnreached(context, path, issued.login.route, reached);
  }
  const isBypassing = bypassesEndpoint(own.route, plan) && hostOf(own.route.server) !== hostOf(issued.server);
  const { replacedBecause, reached } = await retry(
    context,
    () => chooseFile(probe, own, issued.login, isBypassing),
    (choice) =>
      isUnchecked(choice.reached) || (choice.reached.ok && (!isBypassing || choice.replacedBecause !== undefined)),
  );
  if (io.signal.aborted) return fail("interrupted", "interrupted");
  if (replacedBecause === undefined) {
    if (isBypassing && reached.ok)
      io.err(
        `cctl: warning: ${path} keeps one controller's address, because the cluster's endpoint ${escapeControlChars(issued.server)} cannot be reached from here\n`,
      );
    return explainUnreached(context, path, own.route, reached);
  }
  const written = await replaceFile(context, path, existing, issued, replacedBecause);
  return written.ok ? explainUnreached(context, path, issued.login.route, reached) : written;
}

/** Chooses between the operator's own file, which has credentials for this cluster, and the one that was just issued. */
async function chooseFile(
  probe: Probe,
  own: KubeconfigLogin,
  issued: KubeconfigLogin,
  isBypassing: boolean,
): Promise<Choice> {
  const first = await probe(own);
  if (first.ok && !isBypassing) return { reached: first };
  const reached = await probe(issued);
  if (reached.ok && isBypassing)
    return {
      reached,
      replacedBecause: hasOwnRouting(issued.route)
        ? `did not use the tunnel to ${issued.route.server}`
        : `named one controller instead of the cluster's endpoint ${issued.route.server}`,
    };
  // The cluster may have come back between the two attempts.
  const last = !first.ok && reached.ok ? await probe(own) : first;
  // If neither file works, a tunnel may merely be closed, so the operator's settings for it stay.
  const isWorthKeeping = isTunnelled(own.route) || own.route.server === issued.route.server;
  if (last.ok || (!reached.ok && isWorthKeeping)) return { reached: last };
  return { reached, replacedBecause: `did not reach the cluster at ${own.route.server} (${last.error.message})` };
}

const hostOf = (url: string): string => (URL.canParse(url) ? new URL(url).hostname.replaceAll(/[[\]]/g, "") : url);

const hasOwnRouting = ({ tlsServerName, proxyUrl }: ApiServerRoute): boolean =>
  tlsServerName !== undefined || proxyUrl !== undefined;

const isTunnelled = (route: ApiServerRoute): boolean =>
  hasOwnRouting(route) || /^(localhost|127\.[\d.]+|::1)$/.test(hostOf(route.server));

/** Returns true if the route leads straight to one controller although the cluster has another endpoint, or past its hub. */
function bypassesEndpoint(own: ApiServerRoute, { cluster, machines }: ClusterPlan): boolean {
  if (cluster.hub !== undefined) return !isTunnelled(own);
  const controllers = machines.filter(isController);
  const host = hostOf(own.server);
  // A port on localhost is a port forward, so its address does not show whether it leads to the cluster's endpoint.
  if (FORWARDING_HOSTS.includes(host)) return false;
  const endpoints = controllers.flatMap(({ document }) => document.cluster.endpoint ?? getVirtualIp(document.ha) ?? []);
  const addresses = controllers.flatMap(({ pin, document }) => [
    hostOf(`https://${pin.address}`),
    overlayNodeAddress(document),
  ]);
  return endpoints.length > 0 && !hasOwnRouting(own) && !endpoints.includes(host) && addresses.includes(host);
}

async function replaceFile(
  { files, io }: CctlContext,
  path: string,
  existing: string | undefined,
  { kubeconfig, warnings }: IssuedKubeconfig,
  reason: string,
): Promise<Result<void, AppError>> {
  if (existing === kubeconfig) return ok(undefined);
  for (let number = 1; existing !== undefined; number += 1) {
    const backup = `${path}.old${number === 1 ? "" : number}`;
    const kept = await files.write(backup, existing, { mode: 0o600, isNew: true });
    if (!kept.ok && kept.error.code === "EEXIST") continue;
    if (!kept.ok) return kept;
    io.err(`cctl: note: ${path} ${escapeControlChars(reason)}; its content is now in ${backup}\n`);
    break;
  }
  printWarnings(io, warnings);
  return files.write(path, kubeconfig, { mode: 0o600 });
}

function noteUnchecked({ io }: CctlContext, path: string, { server }: ApiServerRoute): void {
  const problem = `${path} was not checked: ${NOT_CHECKED.message}, so ${server} may be another machine from here`;
  const hint = `forward a port to that address, and set server (with tls-server-name: kubernetes) for both clusters in ${path}`;
  io.err(`cctl: warning: ${escapeControlChars(problem)}\n  hint: ${escapeControlChars(hint)}\n`);
}

function explainUnreached(
  context: CctlContext,
  path: string,
  route: ApiServerRoute,
  reached: Result<void, AppError>,
): Result<void, AppError> {
  if (reached.ok) return reached;
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  if (isUnchecked(reached)) return ok(noteUnchecked(context, path, route));
  const { server, proxyUrl } = route;
  const where = `${server}${proxyUrl === undefined ? "" : " through its proxy-url"}`;
  const message = `all machines match the file, but ${path} does not reach the cluster at ${where}: ${reached.error.message}`;
  return fail("kubeconfig", escapeControlChars(message), {
    hint:
      reached.error.code === "kubernetes"
        ? "check the controllers with `cctl status`, then run the command again"
        : `make that address reachable from this computer, then run the command again; to use a tunnel, a proxy or another address, set server (with tls-server-name: kubernetes) or proxy-url for both clusters in ${path} first`,
  });
}
