/** A SQLite datastore, copied while k0s is down, before a k0s of the next minor version opens it. */
import { K0S_DATA } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { minuteMs, tool } from "../../disks/tool.ts";

const DATASTORE = `${K0S_DATA}/db`;
/** Beside it, so that going back is two renames. Named by the operation: no later trial takes it for its own. */
const copyOf = (operation: string): string => `${DATASTORE}.before-${operation}`;
export const SET_ASIDE = `${DATASTORE}.failed-trial`;
const DRAFT = `${DATASTORE}.copying`;

/** One that is there is from before the newer k0s ran, and stays. */
export async function makeColdCopy(host: Host, operation: string): Promise<Result<void, AppError>> {
  const made = await host.files.stat(copyOf(operation));
  if (!made.ok) return made;
  if (made.value !== null) return ok(undefined);
  const emptied = await host.files.remove(DRAFT, { recursive: true });
  if (!emptied.ok) return emptied;
  for (const argv of [
    ["cp", "-a", DATASTORE, DRAFT],
    ["sync", "--file-system", DRAFT],
  ]) {
    const done = await tool(host, argv, { timeoutMs: 30 * minuteMs });
    if (done.ok) continue;
    await host.files.remove(DRAFT, { recursive: true });
    return done;
  }
  return host.files.rename(DRAFT, copyOf(operation));
}

export const dropColdCopy = (host: Host, operation: string): Promise<Result<void, AppError>> =>
  host.files.remove(copyOf(operation), { recursive: true });

/** What the newer k0s made of it is set aside, not removed. May be run again after a cut at any point. */
export async function returnToColdCopy({ files }: Host, operation: string): Promise<Result<void, AppError>> {
  const [copy, datastore] = [await files.stat(copyOf(operation)), await files.stat(DATASTORE)];
  if (!copy.ok) return copy;
  if (!datastore.ok) return datastore;
  if (copy.value === null) return files.remove(DRAFT, { recursive: true });
  if (datastore.value !== null) {
    const emptied = await files.remove(SET_ASIDE, { recursive: true });
    const aside = emptied.ok ? await files.rename(DATASTORE, SET_ASIDE) : emptied;
    if (!aside.ok) return aside;
  }
  return files.rename(copyOf(operation), DATASTORE);
}
