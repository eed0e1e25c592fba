/**
 * k0s's data against a backup's, so that a power cut loses neither (docs/adr/0603-restore.md). The old data is set aside by
 * renames, and the name of the folder that holds it says how far that has come:
 *
 *     moving   it holds some of the old data, and the rest is in its place
 *     old      it holds all of it: whatever is in its place is the backup's
 *     spent    the restored cluster has answered, and it is only waiting to be deleted
 *
 * While the data in its place may be less than whole a file holds k0s back, at every boot.
 */
import { callK0s } from "../../../k0s/call.ts";
import { K0S_DATA, RESTORE_STAGING } from "../../../k0s/paths.ts";
import { failureOf, isUp, killUnit, service } from "../../../k0s/service/control.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, streamFailure } from "../../../lib/core/byte-stream.ts";
import type { Paths } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { inTurn } from "./in-turn.ts";
import { REPLACED } from "../../../provision/first-boot/restore-plan.ts";
import { restoreHoldPath } from "../../node/k0s-hold.ts";

export const UNIT = "k0scontroller";

const MOVING = `${K0S_DATA}/restore-moving`;
const OLD = `${K0S_DATA}/restore-old`;
const SPENT = `${K0S_DATA}/restore-spent`;
const PRIVATE = { mode: 0o700 } as const;
/** k0s checks and rebuilds the whole datastore, on a disk that may be slow. */
const RESTORE_TIMEOUT_MS = 15 * 60_000;

export interface Swap {
  readonly host: Host;
  readonly paths: Pick<Paths, "stateDir" | "runDir">;
}

type Done = Promise<Result<void, AppError>>;

/** In RAM: it holds the key of the staged backup for a first boot. */
export const workFolder = ({ runDir }: Swap["paths"]): string => `${runDir}/restore`;

async function isThere({ files }: Host, path: string): Promise<Result<boolean, AppError>> {
  const found = await files.stat(path, { noFollow: true });
  return found.ok ? ok(found.value !== null) : found;
}

/** `work`, where there is something at `path`. */
async function ifThere(host: Host, path: string, work: () => Done): Done {
  const there = await isThere(host, path);
  if (!there.ok) return there;
  return there.value ? work() : ok(undefined);
}

export const move = (host: Host, from: string, to: string): Done =>
  ifThere(host, from, () => host.files.rename(from, to));
const asideOf = (path: string): string => `${MOVING}${path.slice(K0S_DATA.length)}`;
const erase = (host: Host, path: string): Done =>
  ifThere(host, path, () => host.files.remove(path, { recursive: true }));
const release = ({ host, paths }: Swap): Done => host.files.remove(restoreHoldPath(paths));

export const isHeld = ({ host, paths }: Swap): Promise<Result<boolean, AppError>> =>
  isThere(host, restoreHoldPath(paths));

/** True between `commit` and the end of `discard`. */
export const isCommitted = ({ host }: Swap): Promise<Result<boolean, AppError>> => isThere(host, SPENT);

/** k0s has ended when this returns, and does not start until the data is whole again. */
async function hold({ host, paths }: Swap): Done {
  const held = await host.files.write(restoreHoldPath(paths), "", { mode: 0o644 });
  return held.ok ? stop(host) : held;
}

/** Nothing of k0s runs when this returns. */
export async function stop(host: Host): Done {
  const before = await host.systemd.status(service(UNIT));
  if (!before.ok || before.value.loadState === "not-found") return before.ok ? ok(undefined) : before;
  const stopped = await host.systemd.stop(service(UNIT));
  if (!stopped.ok) return stopped;
  // A k0s that had to be killed leaves etcd running, with the old files open.
  await killUnit(host, service(UNIT));
  const after = await host.systemd.status(service(UNIT));
  if (!after.ok) return after;
  return isUp(after.value) ? fail("not-stopped", `${UNIT} was told to stop and still runs`) : ok(undefined);
}

/** Without waiting: at a boot k0s is ordered after the daemon that asks. */
export async function start({ systemd }: Host): Done {
  await systemd.resetFailed(service(UNIT));
  return systemd.start(service(UNIT), { noBlock: true });
}

const moveBack = ({ host }: Swap): Done =>
  inTurn([
    () =>
      ifThere(host, OLD, () =>
        inTurn([...REPLACED.map((path) => () => erase(host, path)), () => host.files.rename(OLD, MOVING)]),
      ),
    ...REPLACED.map((path) => () => move(host, asideOf(path), path)),
    () => erase(host, MOVING),
  ]);

/** Stops k0s and takes its data out of its sight. What an earlier restore left is settled first. */
export async function setAside(swap: Swap): Done {
  const { host } = swap;
  const wasHeld = await isHeld(swap);
  if (!wasHeld.ok) return wasHeld;
  return inTurn([
    // Without a hold k0s has been running with what is in its place.
    () => (wasHeld.value ? ok(undefined) : commit(swap)),
    () => discard(swap),
    () => hold(swap),
    () => moveBack(swap),
    // Before a first boot it may not be there, and parts of k0s that are not root go through it.
    () => host.files.mkdir(K0S_DATA, { mode: 0o755 }),
    () => host.files.mkdir(MOVING, PRIVATE),
    ...REPLACED.map((path) => () => move(host, path, asideOf(path))),
    () => host.files.rename(MOVING, OLD),
  ]);
}

/** After `setAside`; k0s may be started when it returns. `archive` is what `archiveFor` made. */
export async function unpack(swap: Swap, archive: ByteStream): Done {
  const { host } = swap;
  // k0s would report an archive that fails only as one that ends too early.
  let failure: Awaited<Done> | undefined;
  async function* stdin(): ByteStream {
    try {
      yield* archive;
    } catch (thrown) {
      failure = streamFailure(thrown);
    }
  }
  const restored = await inTurn([
    () => erase(host, RESTORE_STAGING),
    () => host.files.mkdir(RESTORE_STAGING, PRIVATE),
    async () => {
      // k0s unpacks the datastore and the keys into its temporary directory, and leaves them there when it refuses.
      const env = { TMPDIR: RESTORE_STAGING };
      const args = ["restore", "-", "--config-out", `${RESTORE_STAGING}/k0s.yaml`];
      const ran = await callK0s(host, args, { stdin: stdin(), env, timeoutMs: RESTORE_TIMEOUT_MS });
      return failure ?? (ran.exitCode === 0 ? ok(undefined) : fail("k0s-restore", `k0s restore: ${failureOf(ran)}`));
    },
  ]);
  const erased = await erase(host, RESTORE_STAGING);
  return inTurn([() => restored, () => erased, () => sync(host), () => release(swap)]);
}

async function sync(host: Host): Done {
  const ran = await host.exec({ argv: ["sync", "--file-system", K0S_DATA], timeoutMs: RESTORE_TIMEOUT_MS });
  return ran.exitCode === 0 ? ok(undefined) : fail("sync", `the data can't be made durable: ${failureOf(ran)}`);
}

/** The point of no return, by one rename. */
export const commit = ({ host }: Swap): Done => move(host, OLD, SPENT);

/** After `commit`. */
export const discard = ({ host }: Swap): Done => erase(host, SPENT);

/** From any point before `commit` to the old data, with k0s stopped and free to start. */
export const putBack = (swap: Swap): Done =>
  inTurn([() => hold(swap), () => moveBack(swap), () => erase(swap.host, RESTORE_STAGING), () => release(swap)]);
