/** Leaves a kubeconfig that reaches the cluster, without losing the content of an existing file. */
import type { KubeconfigAnswer } from "../../api/wire.ts";
import { getVirtualIp, overlayNodeAddress } from "../../k0s/addresses.ts";
import type { ApiServerRoute } from "../../lib/core/api-server-probe.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type KubeconfigLogin, decodeBase64, findKubeconfigLogin } from "./kubeconfig-credentials.ts";
import { type ClusterPlan, isController } from "./model.ts";
import type { ApplySession } from "./session.ts";

/** The retries allow for an API server that has just restarted, and for a virtual IP that is moving. */
const RETRY = { timeoutMs: 30_000, intervalMs: 2_000 };
const PROBE_TIMEOUT_MS = 10_000;

interface IssuedKubeconfig extends KubeconfigAnswer {
  /** The cluster's CA in base64, as the kubeconfig has it. */
  readonly authority: string;
  readonly login: KubeconfigLogin;
}

type Probe = (login: KubeconfigLogin) => Promise<Result<void, AppError>>;

interface Choice {
  /** Why the existing file is replaced, as the rest of a sentence about it. Absent if it is kept. */
  readonly replacedBecause?: string;
  /** The outcome of connecting with the chosen file. */
  readonly reached: Result<void, AppError>;
}

/**
 * Keeps an existing file that reaches this cluster. Any other file is copied to FILE.old first. Fails, with the file
 * in place, if it does not reach the API server.
 */
export async function writeKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  path: string,
): Promise<Result<unknown, AppError>> {
  const { context } = session;
  const { files, io, clock } = context;
  const fetched = await fetchKubeconfig(session, plan);
  if (!fetched.ok) return fetched;
  const issued = fetched.value;
  const read = await files.readText(path);
  if (!read.ok && read.error.code !== "ENOENT") return read;
  const existing = read.ok ? read.value : undefined;
  const own = existing === undefined ? undefined : findKubeconfigLogin(existing, issued.authority, clock.nowMs());
  const probe: Probe = ({ route, credentials = issued.login.credentials }) =>
    context.probeApiServer({
      ...route,
      ...credentials,
      authority: decodeBase64(issued.authority),
      timeoutMs: PROBE_TIMEOUT_MS,
      signal: io.signal,
    });
  const retry = <T>(attempt: () => Promise<T>, isDone: (result: T) => boolean): Promise<T> =>
    pollUntil(clock, { ...RETRY, signal: io.signal }, attempt, isDone);

  if (own?.status !== "usable" || existing === issued.kubeconfig) {
    const reason = own?.status === "expired" ? "had an expired certificate" : "had no credentials for this cluster";
    const written =
      existing === issued.kubeconfig ? ok(undefined) : await replaceFile(context, path, existing, issued, reason);
    if (!written.ok) return written;
    const reached = await retry(
      () => probe(issued.login),
      (result) => result.ok,
    );
    return explainUnreached(context, path, issued.login.route, reached);
  }
  const isBypassing = bypassesEndpoint(own.route, issued.login.route, plan);
  const { replacedBecause, reached } = await retry(
    () => chooseFile(probe, own, issued.login, isBypassing),
    (choice) => choice.reached.ok && (!isBypassing || choice.replacedBecause !== undefined),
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
      replacedBecause: `named one controller instead of the cluster's endpoint ${issued.route.server}`,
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

/** Returns true if the route leads straight to one controller although the cluster has another endpoint. */
function bypassesEndpoint(own: ApiServerRoute, issued: ApiServerRoute, { machines }: ClusterPlan): boolean {
  const controllers = machines.filter(isController);
  const host = hostOf(own.server);
  const hasEndpoint = controllers.some(
    ({ document }) => (document.cluster.endpoint ?? getVirtualIp(document.ha)) !== undefined,
  );
  const addresses = controllers.flatMap(({ pin, document }) => [
    hostOf(`https://${pin.address}`),
    overlayNodeAddress(document),
  ]);
  return hasEndpoint && !hasOwnRouting(own) && host !== hostOf(issued.server) && addresses.includes(host);
}

async function replaceFile(
  { files, io }: CctlContext,
  path: string,
  existing: string | undefined,
  { kubeconfig, warnings }: KubeconfigAnswer,
  reason: string,
): Promise<Result<void, AppError>> {
  for (let number = 1; existing !== undefined; number += 1) {
    const backup = `${path}.old${number === 1 ? "" : number}`;
    const kept = await files.write(backup, existing, { mode: 0o600, isNew: true });
    if (!kept.ok && kept.error.code === "EEXIST") continue;
    if (!kept.ok) return kept;
    io.err(`cctl: note: ${path} ${escapeControlChars(reason)}; its content is now in ${backup}\n`);
    break;
  }
  for (const warning of warnings) io.err(`cctl: warning: ${escapeControlChars(warning)}\n`);
  return files.write(path, kubeconfig, { mode: 0o600 });
}

function explainUnreached(
  { io }: CctlContext,
  path: string,
  { server, proxyUrl }: ApiServerRoute,
  reached: Result<void, AppError>,
): Result<void, AppError> {
  if (reached.ok) return reached;
  if (io.signal.aborted) return fail("interrupted", "interrupted");
  const where = `${server}${proxyUrl === undefined ? "" : " through its proxy-url"}`;
  const message = `all machines match the file, but ${path} does not reach the cluster at ${where}: ${reached.error.message}`;
  return fail("kubeconfig", escapeControlChars(message), {
    hint:
      reached.error.code === "kubernetes"
        ? "check the controllers with `cctl status`, then run the command again"
        : `make that address reachable from this computer, then run the command again; to use a tunnel, a proxy or another address, set server (with tls-server-name: kubernetes) or proxy-url in ${path} first`,
  });
}

const readAuthority = (kubeconfig: string): string =>
  /certificate-authority-data: *([\w+/=]+)/.exec(kubeconfig)?.[1] ?? "";

async function fetchKubeconfig(
  { context }: ApplySession,
  { machines }: ClusterPlan,
): Promise<Result<IssuedKubeconfig, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  let cause = appError("not-in-service", "no controller is in service");
  for (const { pin, machine } of machines.filter(isController)) {
    // A machine may have taken another address during its first boot.
    const named = pins.value.find(({ fingerprint, name }) => fingerprint === pin.fingerprint && name !== undefined);
    const client = await createNodeClient(context, (named ?? pin).address);
    if (!client.ok) {
      cause = client.error;
      continue;
    }
    const response = await client.value.get("/v1/kubeconfig");
    if (!response.ok) {
      cause = response.error;
      continue;
    }
    const answer = response.value.json;
    const { kubeconfig } = answer;
    const authority = readAuthority(kubeconfig);
    const login = findKubeconfigLogin(kubeconfig, authority, context.clock.nowMs());
    if (login?.status === "usable") return ok({ ...answer, authority, login });
    if (login === undefined) {
      cause = appError("kubeconfig", `the kubeconfig of ${machine.name} has no credentials`);
      continue;
    }
    cause = appError("kubeconfig", `the admin certificate of ${machine.name} has expired`, {
      hint: `check this computer's clock; k0s renews the certificate when it starts: cctl restart ${client.value.name} k0scontroller`,
    });
  }
  return fail(cause.code, "all machines match the file, but no controller returned a working kubeconfig", { cause });
}
