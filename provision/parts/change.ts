/** The one way in which parts change, whatever the reason: notices before, the files, systemd, notices after. */
import { checkFiles, type WantedFile, writeFiles } from "../../files/write.ts";
import { UNIT_FOLDER } from "../../k0s/paths.ts";
import type { AppError } from "../../kit/app-error.ts";
import type { ChangedFile, Notice, NoticeContext } from "../../kit/notice.ts";
import { ok, type Result } from "../../kit/result.ts";
import type { StepExecutor } from "../../kit/step.ts";
import type { PartStep } from "../model.ts";
import { hostnameNotice } from "./set-hostname.ts";
import { timersNotice } from "./set-timers.ts";
import { type Part, partOf, PARTS, partsOf } from "./table.ts";
import { peersNotice } from "../../wireguard/sync-peers.ts";
import { sysctlsNotice } from "./set-sysctls.ts";

const NOTICES: Readonly<Record<Part["notice"], Notice | undefined>> = {
  nobody: undefined,
  hostname: hostnameNotice,
  peers: peersNotice,
  // A step of its own in the plan of an apply and in its undo record: controllers take turns at it.
  "restart-k0s": undefined,
  sysctls: sysctlsNotice,
  timers: timersNotice,
};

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
    const changed: ChangedFile[] = [];
    for (const { path, content } of byPart.get(part) ?? []) {
      const old = await host.files.readText(path);
      const next = content instanceof Uint8Array ? new TextDecoder().decode(content) : content;
      changed.push({ path, old: old.ok ? old.value : undefined, next });
    }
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
  return {
    argv: (step) => step.argv ?? [],
    check: async (step, { host }) => {
      const written = await checkFiles(host, step.files);
      if (!written.ok || written.value === "todo" || changed.has(step)) return written;
      const notice = NOTICES[partsOf(step.files)[0]?.notice ?? "nobody"];
      return ok(notice === undefined || (await notice.isInEffect?.(step.files, host)) === true ? "done" : "todo");
    },
    run: async (step, { host }) => {
      const done = await changeParts({ host, reason: "first-boot", warn }, step.files);
      if (done.ok) changed.add(step);
      return done;
    },
  };
}
