/** The one bundle that is on its way to this node. Nothing in it is believed before staging has checked it. */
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

/** Left to the journal, the datastore and pods. */
const SPARED_BYTES = 256 * 1024 * 1024;

/** So little is sent sooner than a slot is searched for it. */
const SENT_ANYWAY_BYTES = 1024 * 1024;

export async function sizeOfInbox({ host }: Pick<UpgradePorts, "host">): Promise<number> {
  const stat = await host.files.stat(INBOX);
  return stat.ok ? (stat.value?.sizeBytes ?? 0) : 0;
}

export const emptyInbox = ({ host }: Pick<UpgradePorts, "host">): Promise<Result<void, AppError>> =>
  host.files.remove(INBOX);

/** Refuses unless the data partition takes this many bytes more. */
export async function checkRoom({ host }: UpgradePorts, moreBytes: number): Promise<Result<void, AppError>> {
  const made = await host.files.mkdir(UPGRADE_FOLDER, { mode: 0o700 });
  const free = made.ok ? await host.large.freeBytes(UPGRADE_FOLDER) : made;
  if (!free.ok) return free;
  const needed = moreBytes + SPARED_BYTES;
  if (free.value >= needed) return ok(undefined);
  return fail("no-room", `/var has ${formatSize(free.value)} free, and the bundle needs ${formatSize(needed)}`, {
    hint: "make room there: most often container images and logs of pods fill it",
  });
}

/** Bytes that come without a list of pieces, and so without a size: room is asked for as they come. */
export async function appendToInbox(
  ports: UpgradePorts,
  offset: number,
  bytes: Uint8Array,
): Promise<Result<void, AppError>> {
  if (offset + bytes.length > LARGEST_BUNDLE_BYTES) return tooLarge();
  const emptied = offset === 0 ? await emptyInbox(ports) : ok(undefined);
  const room = emptied.ok ? await checkRoom(ports, bytes.length) : emptied;
  if (room.ok) return ports.host.large.writeAt(INBOX, offset, bytes);
  // A stream is not gone on with: its beginning would only keep the disk full.
  await emptyInbox(ports);
  return room;
}

const tooLarge = () => fail("too-large", `a bundle has at most ${formatSize(LARGEST_BUNDLE_BYTES)}`);

/**
 * Gives the inbox the size of this bundle and all of its pieces that the node has. Returns what is still missing.
 *
 * An empty inbox is filled by the list in the running image, and nothing is hashed. Should the disk have gone wrong beneath that
 * list, the bundle fails its check; offered again, it finds the inbox in use, and only what has been hashed is believed then.
 */
export async function prepareInbox(
  ports: UpgradePorts,
  wanted: readonly Piece[],
): Promise<Result<readonly Stretch[], AppError>> {
  const { host } = ports;
  const { large } = host;
  const sizeBytes = sizeOfPieces(wanted);
  if (sizeBytes > LARGEST_BUNDLE_BYTES) return tooLarge();
  const had = await sizeOfInbox(ports);
  const room = await checkRoom(ports, sizeBytes - had);
  const sized = room.ok && had !== sizeBytes ? await large.resize(INBOX, sizeBytes) : room;
  const present = sized.ok ? await readPieces(large, INBOX, had) : sized;
  if (!present.ok) return present;
  const lacking = planFill(wanted, present.value, []).missing;
  const running = lengthOf(lacking) <= SENT_ANYWAY_BYTES ? undefined : await findRunningSlot(ports);
  if (running === undefined) return ok(lacking);
  const { root, boot, hashOffsetBytes } = running;
  const listed = had === 0 ? await readListedPieces(large, root.path, hashOffsetBytes) : undefined;
  const image = listed === undefined ? await search(large, root.path, hashOffsetBytes) : { ...root, pieces: listed };
  const fillWith = (more: readonly Source[]) => fill(large, planFill(wanted, present.value, [image, zeros(), ...more]));
  // The two files are an eighth of their partition.
  const filled = await withMount(host, boot.path, "ext4", "ro", async (folder) =>
    fillWith([await search(large, `${folder}/vmlinuz`), await search(large, `${folder}/initrd`)]),
  );
  return filled.ok ? filled : fillWith([]);
}

/** The free blocks of a bundle's boot image. */
const zeros = (): Source => ({ path: "/dev/zero", pieces: cutPieces(new Uint8Array(LONGEST_PIECE_BYTES), true) });

/** Returns what has to be sent, which is also what the disk does not give. */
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

async function search(large: LargeFiles, path: string, limitBytes?: number): Promise<Source> {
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
  /** What the bundle says of itself, if it is signed and whole. */
  readonly checkInbox: () => Promise<Result<BundleInfo, AppError>>;
}

/**
 * A bundle that was found whole is not read again for as long as the inbox is unchanged, as from a dry run to the staging.
 * Our own writes forget the verdict; those of another process, such as the timer, show in the file's time.
 */
export function rememberingVerdict(ports: UpgradePorts): InboxPorts {
  const { host } = ports;
  const { large } = host;
  let known: { readonly stat: FileStat; readonly info: BundleInfo } | undefined;
  return {
    ...ports,
    host: {
      ...host,
      large: {
        ...large,
        writeAt: (...given) => ((known = undefined), large.writeAt(...given)),
        resize: (...given) => ((known = undefined), large.resize(...given)),
      },
    },
    async checkInbox() {
      const found = await host.files.stat(INBOX);
      if (!found.ok) return found;
      const stat = found.value;
      if (stat === null || stat.sizeBytes === 0) {
        return fail("no-bundle", "no bundle was sent to this node", { hint: "cctl upgrade NODE FILE" });
      }
      if (known?.stat.mtimeMs === stat.mtimeMs && known.stat.sizeBytes === stat.sizeBytes) return ok(known.info);
      const checked = await checkBundle(host, large, { path: INBOX, sizeBytes: stat.sizeBytes });
      known = checked.ok ? { stat, info: checked.value } : undefined;
      return checked;
    },
  };
}
