/**
 * Manages the inbox, the single file that holds the upgrade bundle being transferred to this node. Its content is
 * untrusted until staging has verified it.
 */
import { lengthOf, planFill, type Source, type Stretch } from "../../lib/bundle/fill.ts";
import type { BundleInfo } from "../../lib/bundle/parse.ts";
import {
  cutPieces,
  LARGEST_BUNDLE_BYTES,
  LONGEST_PIECE_BYTES,
  type Piece,
  sizeOfPieces,
} from "../../lib/bundle/pieces.ts";
import { checkBundle } from "../../lib/bundle/rauc.ts";
import { readListedPieces, readPieces } from "../../lib/bundle/read-pieces.ts";
import { argumentValue, parseCmdline } from "../../config/cmdline.ts";
import { formatSize } from "../../disks/describe.ts";
import { withMount } from "../../disks/with-mount.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { UPGRADE_FOLDER } from "../../lib/core/paths.ts";
import type { FileStat, LargeFiles } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { UpgradePorts } from "./model.ts";
import { findSlots, type SlotDevices } from "./slots.ts";

export const INBOX = `${UPGRADE_FOLDER}/bundle.raucb`;

/** This much space stays free for the journal, the datastore and pods. */
const RESERVED_BYTES = 256 * 1024 * 1024;

/** Transferring this few bytes is faster than searching the running slot for them. */
const MIN_REUSE_BYTES = 1024 * 1024;

export async function sizeOfInbox({ host }: Pick<UpgradePorts, "host">): Promise<number> {
  const stat = await host.files.stat(INBOX);
  return stat.ok ? (stat.value?.sizeBytes ?? 0) : 0;
}

export const emptyInbox = ({ host }: Pick<UpgradePorts, "host">): Promise<Result<void, AppError>> =>
  host.files.remove(INBOX);

/** Fails unless the data partition has room for `moreBytes` plus a reserve. */
export async function checkRoom({ host }: UpgradePorts, moreBytes: number): Promise<Result<void, AppError>> {
  const created = await host.files.mkdir(UPGRADE_FOLDER, { mode: 0o700 });
  const free = created.ok ? await host.large.freeBytes(UPGRADE_FOLDER) : created;
  if (!free.ok) return free;
  const needed = moreBytes + RESERVED_BYTES;
  if (free.value >= needed) return ok(undefined);
  return fail("no-room", `/var has ${formatSize(free.value)} free, and the bundle needs ${formatSize(needed)}`, {
    hint: "make room there: most often container images and logs of pods fill it",
  });
}

/**
 * Writes bytes of a bundle that has no chunk list. Its total size is unknown, so free space is checked for each write.
 */
export async function appendToInbox(
  ports: UpgradePorts,
  offset: number,
  bytes: Uint8Array,
): Promise<Result<void, AppError>> {
  if (offset + bytes.length > LARGEST_BUNDLE_BYTES) return tooLarge();
  const emptied = offset === 0 ? await emptyInbox(ports) : ok(undefined);
  const spaceCheck = emptied.ok ? await checkRoom(ports, bytes.length) : emptied;
  if (spaceCheck.ok) return ports.host.large.writeAt(INBOX, offset, bytes);
  // A stream cannot be resumed, so the partial file would only keep the disk full.
  await emptyInbox(ports);
  return spaceCheck;
}

const tooLarge = () => fail("too-large", `a bundle has at most ${formatSize(LARGEST_BUNDLE_BYTES)}`);

/**
 * Resizes the inbox for this bundle, fills in the chunks that the node already has and returns the ranges that are
 * still missing.
 *
 * An empty inbox is filled using the running image's chunk list, without hashing. If the disk has corrupted that data,
 * the bundle fails verification. When it is offered again the inbox is not empty, and only chunks that were actually
 * hashed are trusted.
 */
export async function prepareInbox(
  ports: UpgradePorts,
  wanted: readonly Piece[],
): Promise<Result<readonly Stretch[], AppError>> {
  const { host } = ports;
  const { large } = host;
  const sizeBytes = sizeOfPieces(wanted);
  if (sizeBytes > LARGEST_BUNDLE_BYTES) return tooLarge();
  const existingBytes = await sizeOfInbox(ports);
  const spaceCheck = await checkRoom(ports, sizeBytes - existingBytes);
  const sized = spaceCheck.ok && existingBytes !== sizeBytes ? await large.resize(INBOX, sizeBytes) : spaceCheck;
  const present = sized.ok ? await readPieces(large, INBOX, existingBytes) : sized;
  if (!present.ok) return present;
  const missingRanges = planFill(wanted, present.value, []).missing;
  const running = lengthOf(missingRanges) <= MIN_REUSE_BYTES ? undefined : await findRunningSlot(ports);
  if (running === undefined) return ok(missingRanges);
  const { root, boot, hashOffsetBytes } = running;
  const listed = existingBytes === 0 ? await readListedPieces(large, root.path, hashOffsetBytes) : undefined;
  const image =
    listed === undefined ? await scanChunks(large, root.path, hashOffsetBytes) : { ...root, pieces: listed };
  const fillWith = (extraSources: readonly Source[]) =>
    fill(large, planFill(wanted, present.value, [image, zeros(), ...extraSources]));
  // Scan only the kernel and the initrd, which take up an eighth of their partition.
  const filled = await withMount(host, boot.path, "ext4", "ro", async (directory) =>
    fillWith([await scanChunks(large, `${directory}/vmlinuz`), await scanChunks(large, `${directory}/initrd`)]),
  );
  return filled.ok ? filled : fillWith([]);
}

/** Returns a source of zero chunks, which match the free blocks in a bundle's boot image. */
const zeros = (): Source => ({ path: "/dev/zero", pieces: cutPieces(new Uint8Array(LONGEST_PIECE_BYTES), true) });

/**
 * Copies the locally available chunks into the inbox and returns the ranges that must be transferred, including any
 * that could not be read from disk.
 */
async function fill(
  large: LargeFiles,
  { copies, missing }: ReturnType<typeof planFill>,
): Promise<Result<readonly Stretch[], AppError>> {
  const unread: Stretch[] = [];
  for (const { from, offset, length } of copies) {
    const read = await large.readAt(from.path, from.offset, length);
    if (!read.ok) unread.push({ offset, length });
    const written = read.ok ? await large.writeAt(INBOX, offset, read.value) : ok(undefined);
    if (!written.ok) return written;
  }
  return ok([...missing, ...unread]);
}

async function scanChunks(large: LargeFiles, path: string, limitBytes?: number): Promise<Source> {
  const pieces = await readPieces(large, path, limitBytes);
  return { path, pieces: pieces.ok ? pieces.value : [] };
}

async function findRunningSlot(
  ports: UpgradePorts,
): Promise<(SlotDevices & { readonly hashOffsetBytes: number }) | undefined> {
  const { host, boot } = ports;
  const [slots, cmdline] = [await findSlots(ports), await host.files.readText("/proc/cmdline")];
  if (!slots.ok || !cmdline.ok || boot.slot === undefined) return undefined;
  const hashOffsetBytes = Number(argumentValue(parseCmdline(cmdline.value), "corium.hashoffset") ?? 0);
  return hashOffsetBytes > 0 ? { ...slots.value[boot.slot], hashOffsetBytes } : undefined;
}

export interface InboxPorts extends UpgradePorts {
  /** Verifies the bundle's signature and integrity, and returns its metadata. */
  readonly checkInbox: () => Promise<Result<BundleInfo, AppError>>;
}

/**
 * Caches a successful bundle check while the inbox is unchanged, such as between a dry run and staging. Writes from
 * this process clear the cache. Writes from another process, such as the timer, are detected by the file's modification
 * time.
 */
export function rememberingVerdict(ports: UpgradePorts): InboxPorts {
  const { host } = ports;
  const { large } = host;
  let cached: { readonly stat: FileStat; readonly info: BundleInfo } | undefined;
  return {
    ...ports,
    host: {
      ...host,
      large: {
        ...large,
        writeAt: (...args) => ((cached = undefined), large.writeAt(...args)),
        resize: (...args) => ((cached = undefined), large.resize(...args)),
      },
    },
    async checkInbox() {
      const found = await host.files.stat(INBOX);
      if (!found.ok) return found;
      const stat = found.value;
      if (stat === null || stat.sizeBytes === 0) {
        return fail("no-bundle", "no bundle was sent to this node", { hint: "cctl upgrade NODE FILE" });
      }
      if (cached?.stat.mtimeMs === stat.mtimeMs && cached.stat.sizeBytes === stat.sizeBytes) return ok(cached.info);
      const checked = await checkBundle(host, large, { path: INBOX, sizeBytes: stat.sizeBytes });
      cached = checked.ok ? { stat, info: checked.value } : undefined;
      return checked;
    },
  };
}
