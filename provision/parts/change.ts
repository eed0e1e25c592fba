/** The one way in which parts change, whatever the reason: notices before, the files, systemd, notices after. */
import { checkFiles, findUnwritten, type WantedFile, writeFiles } from "../../lib/files/write.ts";
import { K0S_CONFIG, UNIT_FOLDER } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ChangedFile, Notice, NoticeContext } from "../../lib/core/notice.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor } from "../../lib/core/step.ts";
import { imagesNotice } from "../images/obtain.ts";
import type { PartStep } from "./model.ts";
import { dnsNotice, linksNotice, timeNotice } from "../network/notices.ts";
import { checkKubelet } from "./check-kubelet.ts";
import { modulesNotice } from "./load-modules.ts";
import { logsNotice, sshNotice } from "./set-services.ts";
import { holdsNotice } from "./set-holds.ts";
import { hostnameNotice } from "./set-hostname.ts";
import { timersNotice } from "./set-timers.ts";
import { type Part, partOf, PARTS, partsOf } from "./table.ts";
import { peersNotice } from "../../wireguard/sync-peers.ts";
import { sysctlsNotice } from "./set-sysctls.ts";
import { fillSecrets } from "../../k0s/fill.ts";
import { validateConfig } from "../../k0s/run-steps.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { fillKey } from "../../wireguard/render.ts";
import { registriesNotice } from "../outbound/check-k0s.ts";
import { fillPasswords } from "../outbound/passwords.ts";

const NOTICES: Readonly<Record<Part["notice"], Notice | undefined>> = {
  nobody: undefined,
  links: linksNotice,
  dns: dnsNotice,
  time: timeNotice,
  holds: holdsNotice,
  hostname: hostnameNotice,
  images: imagesNotice,
  logs: logsNotice,
  modules: modulesNotice,
  ssh: sshNotice,
  peers: peersNotice,
  registries: registriesNotice,
  // A step of its own in the plan of an apply and in its undo record: controllers take turns at it.
  "restart-k0s": undefined,
  sysctls: sysctlsNotice,
  timers: timersNotice,
};

type Filled = Result<readonly RenderedFile[], AppError>;

/** Rendered files as they may be written: their secrets filled in, the kubelet's limits within the machine's, and k0s.yaml accepted by k0s itself. */
export async function prepareFiles(
  { host, secrets }: Pick<StepContext, "host" | "secrets">,
  files: readonly RenderedFile[],
): Promise<Filled> {
  const fits = await checkKubelet(host, files);
  if (!fits.ok) return fits;
  const filled = fillFiles(files, secrets);
  const config = filled.ok ? filled.value.find(({ path }) => path === K0S_CONFIG) : undefined;
  const valid = config && (await validateConfig(host, config.content, secrets));
  return valid?.ok === false ? valid : filled;
}

export function fillFiles(files: readonly RenderedFile[], secrets: StepContext["secrets"]): Filled {
  const all: RenderedFile[] = [];
  for (const file of files) {
    const keyed = fillKey(file, secrets);
    const known = keyed.ok ? fillPasswords(keyed.value, secrets) : keyed;
    const filled = known.ok ? fillSecrets(known.value, secrets) : known;
    if (!filled.ok) return filled;
    all.push(filled.value);
  }
  return ok(all);
}

async function readChanges(host: Host, files: readonly WantedFile[]): Promise<readonly ChangedFile[]> {
  const changed: ChangedFile[] = [];
  for (const { path, content } of files) {
    const old = await host.files.readText(path);
    const next = content instanceof Uint8Array ? new TextDecoder().decode(content) : content;
    changed.push({ path, old: old.ok ? old.value : undefined, next });
  }
  return changed;
}

/** Finds what this machine would refuse of rendered files, as far as that is known without changing anything. */
export async function checkParts(host: Host, files: readonly RenderedFile[]): Promise<Result<void, AppError>> {
  const parts = partsOf(files);
  // A kernel parameter may come with a module of the same change.
  const checkable = parts.some(({ name }) => name === "modules")
    ? parts.filter(({ name }) => name !== "sysctls")
    : parts;
  for (const part of checkable) {
    const own = files.filter(({ path }) => partOf(path) === part);
    const checked = await NOTICES[part.notice]?.check?.(await readChanges(host, own), host);
    if (checked?.ok === false) return checked;
  }
  return checkKubelet(host, files);
}

/** `files`: with their secrets filled in. May be run again after it was cut off at any point. */
export async function changeParts(
  context: NoticeContext,
  files: readonly WantedFile[],
): Promise<Result<void, AppError>> {
  const { host } = context;
  const byPart = Map.groupBy(files, ({ path }) => partOf(path));
  const told: (readonly [Notice, readonly ChangedFile[]])[] = [];
  for (const part of partsOf(files)) {
    const notice = NOTICES[part.notice];
    if (notice === undefined) continue;
    const changed = await readChanges(host, byPart.get(part) ?? []);
    const ready = await notice.before?.(changed, context);
    if (ready?.ok === false) return ready;
    told.push([notice, changed]);
  }
  const inOrder = [...PARTS, undefined].flatMap((part) => byPart.get(part) ?? []);
  const written = await writeFiles(host, inOrder);
  if (!written.ok) return written;
  if (files.some(({ path }) => path.startsWith(`${UNIT_FOLDER}/`))) {
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
  }
  for (const [notice, changed] of told) {
    const done = await notice.after(changed, context);
    if (!done.ok) return done;
  }
  return ok(undefined);
}

/** A part as a step of the first boot. */
export function partExecutor(warn: NoticeContext["warn"]): StepExecutor<PartStep> {
  const changed = new WeakSet<PartStep>();
  const noticeOf = ({ files }: PartStep): Notice | undefined => NOTICES[partsOf(files)[0]?.notice ?? "nobody"];
  return {
    argv: (step) => step.argv ?? [],
    check: async (step, { host, secrets }) => {
      const filled = fillFiles(step.files, secrets);
      const written = filled.ok ? await checkFiles(host, filled.value) : filled;
      if (!written.ok || written.value === "todo" || changed.has(step)) return written;
      const notice = noticeOf(step);
      return ok(notice === undefined || (await notice.isInEffect?.(step.files, host)) === true ? "done" : "todo");
    },
    run: async (step, { host, secrets }) => {
      const all = await prepareFiles({ host, secrets }, step.files);
      // A notice sees every file. Otherwise what is right stays untouched: k0s applies a stack again when a file of it is written.
      const files = all.ok && noticeOf(step) === undefined ? await findUnwritten(host, all.value) : all;
      const done = files.ok ? await changeParts({ host, reason: "first-boot", warn }, files.value) : files;
      if (done.ok) changed.add(step);
      return done;
    },
  };
}
