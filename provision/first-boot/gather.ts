/** What is read from the machine before anything is decided, and the waits of a first boot. Changes nothing. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Document, SecretSource } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Attempt } from "../machine/secrets.ts";
import type { ClockFloor } from "./clock.ts";
import type { MachineFacts } from "../machine/facts.ts";
import { callK0s } from "../../k0s/call.ts";
import { appError, fail } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { shownUrl } from "../../lib/core/shown-url.ts";
import { parseDuration } from "../../config/duration.ts";
import { judgeClock } from "./clock.ts";
import { parseMemory, parseNameservers } from "../machine/facts.ts";
import { backoffMs, judgeFileError, judgeHttpError, judgeStatus, judgeText } from "../machine/secrets.ts";
import { outboundOf, readOutbound } from "../outbound/read.ts";
import { readNetwork } from "../network/read.ts";

/** The wait for whatever comes: long enough for a slow console, short enough for a person. */
const pollMs = 1_000;

export async function readFacts(host: Host): Promise<Result<MachineFacts, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const cgroups = await host.files.stat("/sys/fs/cgroup/cgroup.controllers");
  const k0sVersion = await readK0sVersion(host);
  const systemUuid = (await textOf(host, "/sys/class/dmi/id/product_uuid")).trim();
  return ok({
    hostname: (await textOf(host, "/proc/sys/kernel/hostname")).trim(),
    machineId: (await textOf(host, "/etc/machine-id")).trim(),
    ...(systemUuid === "" ? {} : { systemUuid }),
    ...network.value,
    nameservers: await readNameservers(host),
    memoryBytes: parseMemory(await textOf(host, "/proc/meminfo")),
    kernel: (await textOf(host, "/proc/sys/kernel/osrelease")).trim(),
    hasCgroup2: cgroups.ok && cgroups.value !== null,
    oldK0s: await findOldK0s(host),
    ...(k0sVersion === undefined ? {} : { k0sVersion }),
  });
}

const textOf = async (host: Host, path: string): Promise<string> => {
  const text = await host.files.readText(path, { maxBytes: 65_536 });
  return text.ok ? text.value : "";
};

/** Behind systemd-resolved's stub the servers are in its own file. */
export async function readNameservers(host: Host): Promise<readonly string[]> {
  const upstream = parseNameservers(await textOf(host, "/run/systemd/resolve/resolv.conf"));
  return upstream.length > 0 ? upstream : parseNameservers(await textOf(host, "/etc/resolv.conf"));
}

async function findOldK0s(host: Host): Promise<readonly string[]> {
  const found: string[] = [];
  for (const name of ["pki", "etcd", "db", "kubelet.conf", "kubelet"]) {
    const stat = await host.files.stat(`/var/lib/k0s/${name}`);
    if (!stat.ok || stat.value === null) continue;
    // Empty folders come with the image (tmpfiles) and with mount points.
    const entries = stat.value.kind === "directory" ? await host.files.list(`/var/lib/k0s/${name}`) : undefined;
    if (entries?.ok !== true || entries.value.length > 0) found.push(name);
  }
  return found;
}

async function readK0sVersion(host: Host): Promise<string | undefined> {
  const ran = await callK0s(host, ["version"]);
  return ran.exitCode === 0 ? /v\d\S*/.exec(ran.stdout)?.[0] : undefined;
}

/** The image's age is a floor: systemd keeps it as the time of this file (systemd-timesyncd(8), "clock-epoch"). */
export async function readImageTime(host: Host): Promise<number> {
  for (const path of ["/usr/lib/clock-epoch", "/usr/lib/os-release"]) {
    const stat = await host.files.stat(path);
    if (stat.ok && stat.value !== null) return stat.value.mtimeMs;
  }
  return 0;
}

export async function isClockSynced(host: Host): Promise<boolean> {
  const flag = await host.files.stat("/run/systemd/timesync/synchronized");
  if (flag.ok && flag.value !== null) return true;
  const ran = await host.exec({ argv: ["timedatectl", "show", "-p", "NTPSynchronized", "--value"], timeoutMs: 10_000 });
  return ran.stdout.trim() === "yes";
}

export interface Waiting {
  /** Only called when the message is another one. */
  readonly report: (message: string) => void;
  readonly signal?: AbortSignal;
}

/**
 * Resolves to a warning when the clock was taken unconfirmed; fails only when it is aborted. `floor` is read anew at each
 * look: a person may say meanwhile that it was wrong.
 */
export async function waitForClock(
  host: Host,
  floor: ClockFloor | (() => Promise<ClockFloor>),
  { report, signal }: Waiting,
  isAskedAnew = false,
): Promise<Result<string | undefined, AppError>> {
  // Since boot, as a rule: time servers were asked from then on, and a retry need not wait again.
  const sinceMs = isAskedAnew ? host.clock.monotonicMs() : 0;
  let last = "";
  for (;;) {
    const verdict = judgeClock({
      nowMs: host.clock.nowMs(),
      floor: typeof floor === "function" ? await floor() : floor,
      isSynced: await isClockSynced(host),
      waitedMs: host.clock.monotonicMs() - sinceMs,
    });
    if (verdict.kind === "ok") return ok(undefined);
    if (verdict.kind === "warn") return ok(verdict.message);
    if (verdict.message !== last) report(verdict.message);
    last = verdict.message;
    await host.clock.sleep(pollMs, signal);
    if (signal?.aborted === true) return fail("stopped", "stopped while waiting for the right time");
  }
}

export interface SecretSourceField {
  /** Where it stands in the document: the key of the resolved secret. */
  readonly path: string;
  readonly source: SecretSource;
  /** Where an earlier attempt has put it: a source may give it once only. One try at the source, then this. */
  readonly fallbackFile?: string;
  /** Is it this source that gave what is stored? Without it: whatever is stored will do. */
  readonly isFromSource?: (stored: string) => boolean;
}

export interface Fetching extends Waiting {
  /** Whose CAs and proxy hold. Absent: those that the node runs with. */
  readonly document?: Document;
}

/** All of them at once, so that their waits overlap; every failure is told, not only the first. */
export async function resolveSecrets(
  host: Host,
  fields: readonly SecretSourceField[],
  waiting: Fetching,
): Promise<Result<ReadonlyMap<string, Secret>, AppError>> {
  const outcomes = await Promise.all(
    fields.map(async (field) => ({ field, got: await resolveOne(host, field, waiting) })),
  );
  const failures = outcomes.flatMap(({ field, got }) => (got.ok ? [] : [{ field, error: got.error }]));
  const [first, ...more] = failures;
  if (first !== undefined) {
    return err(
      appError("secret", `no value for ${first.field.path}`, {
        cause: first.error,
        details: more.map(({ field, error }) => {
          const cure = error.hint === undefined ? "" : `; ${error.hint}`;
          return `no value for ${field.path}: ${error.message}${cure}`;
        }),
      }),
    );
  }
  return ok(new Map(outcomes.flatMap(({ field, got }) => (got.ok ? [[field.path, got.value] as const] : []))));
}

async function resolveOne(
  host: Host,
  field: SecretSourceField,
  { report, signal, document }: Fetching,
): Promise<Result<Secret, AppError>> {
  const { source } = field;
  const stored = field.fallbackFile === undefined ? undefined : await host.files.readText(field.fallbackFile);
  const text = stored?.ok === true ? stored.value.trim() : "";
  const fallback = field.isFromSource?.(text) === false ? "" : text;
  const startMs = host.clock.monotonicMs();
  const limitMs = fallback !== "" || source.waitFor === undefined ? 0 : (parseDuration(source.waitFor) ?? 0);
  for (let attempt = 0; ; attempt++) {
    const outcome = await attemptSecret(host, field, document);
    if (outcome.kind === "value") return ok(new Secret(field.path, outcome.text));
    const leftMs = limitMs - (host.clock.monotonicMs() - startMs);
    if (outcome.kind === "never" || leftMs <= 0) {
      return fallback === "" ? err(outcome.error) : ok(new Secret(field.path, fallback));
    }
    const reason = outcome.error.cause?.message ?? outcome.error.message;
    const cure = outcome.error.hint === undefined ? "" : `; ${outcome.error.hint}`;
    report(`waiting up to ${source.waitFor ?? ""} for ${field.path}: ${reason}${cure}`);
    await host.clock.sleep(Math.min(backoffMs(attempt), leftMs), signal);
    if (signal?.aborted === true) return fail("stopped", `stopped while waiting for ${field.path}`);
  }
}

async function attemptSecret(host: Host, { path, source }: SecretSourceField, document?: Document): Promise<Attempt> {
  if (source.file !== undefined) {
    const text = await host.files.readText(source.file, { maxBytes: 1_048_576 });
    return text.ok ? judgeText(text.value, source.file) : judgeFileError(text.error, source.file);
  }
  let bearer: Secret | undefined;
  if (source.authFile !== undefined) {
    const text = await host.files.readText(source.authFile, { maxBytes: 65_536 });
    const auth = text.ok ? judgeText(text.value, source.authFile) : judgeFileError(text.error, source.authFile);
    if (auth.kind !== "value") return auth;
    bearer = new Secret(`${path}.authFile`, auth.text);
  }
  const url = source.url ?? "";
  const outbound = document === undefined ? ok(await readOutbound(host)) : await outboundOf(host, document);
  // The proxy's password may be given while this waits.
  if (!outbound.ok) return { kind: "later", error: outbound.error };
  const answer = await host.http({
    url,
    timeoutMs: 30_000,
    maxBytes: 1_048_576,
    ...(bearer === undefined ? {} : { bearer }),
    ...outbound.value,
  });
  if (!answer.ok) return judgeHttpError(answer.error, shownUrl(url), await isClockSynced(host));
  return judgeStatus(answer.value.status, new TextDecoder().decode(answer.value.body), shownUrl(url));
}
