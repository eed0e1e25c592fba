/** The one bundle that is on its way to this node. Nothing in it is believed before staging has checked it. */
import { lengthOf, planFill, type Source, type Stretch } from "../../bundle/fill.ts";
import { type Piece, sizeOfPieces } from "../../bundle/pieces.ts";
import { readPieces } from "../../bundle/read-pieces.ts";
import { argumentValue, parseCmdline } from "../../config/cmdline.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { UPGRADE_FOLDER } from "../../kit/paths.ts";
import { ok, type Result } from "../../kit/result.ts";
import type { UpgradePorts } from "./model.ts";
import { findSlots } from "./slots.ts";

export const INBOX = `${UPGRADE_FOLDER}/bundle.raucb`;

/** Above what any slot takes. */
export const LARGEST_BUNDLE_BYTES = 4 * 1024 ** 3;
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
export async function checkRoom({ host, large }: UpgradePorts, moreBytes: number): Promise<Result<void, AppError>> {
  const made = await host.files.mkdir(UPGRADE_FOLDER, { mode: 0o700 });
  const free = made.ok ? await large.freeBytes(UPGRADE_FOLDER) : made;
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
  if (room.ok) return ports.large.writeAt(INBOX, offset, bytes);
  // A stream is not gone on with: its beginning would only keep the disk full.
  await emptyInbox(ports);
  return room;
}

const tooLarge = () => fail("too-large", `a bundle has at most ${formatSize(LARGEST_BUNDLE_BYTES)}`);

/** Gives the inbox the size of this bundle and all of its pieces that the node has. Returns what is still missing. */
export async function prepareInbox(
  ports: UpgradePorts,
  wanted: readonly Piece[],
): Promise<Result<readonly Stretch[], AppError>> {
  const { large } = ports;
  const sizeBytes = sizeOfPieces(wanted);
  if (sizeBytes > LARGEST_BUNDLE_BYTES) return tooLarge();
  const had = await sizeOfInbox(ports);
  const room = await checkRoom(ports, sizeBytes - had);
  const sized = room.ok ? await large.resize(INBOX, sizeBytes) : room;
  const present = sized.ok ? await readPieces(large, INBOX, had) : sized;
  if (!present.ok) return present;
  const lacking = planFill(wanted, present.value, []).missing;
  if (lengthOf(lacking) <= SENT_ANYWAY_BYTES) return ok(lacking);
  const { copies, missing } = planFill(wanted, present.value, await readRunningSlot(ports));
  for (const { from, offset, length } of copies) {
    const read = await large.readAt(from.path, from.offset, length);
    const written = read.ok ? await large.writeAt(INBOX, offset, read.value) : read;
    if (!written.ok) return written;
  }
  return ok(missing);
}

/** What can't be read is only sent in full. */
async function readRunningSlot(ports: UpgradePorts): Promise<readonly Source[]> {
  const { host, large, boot } = ports;
  const [slots, cmdline] = [await findSlots(ports), await host.files.readText("/proc/cmdline")];
  if (!slots.ok || !cmdline.ok || boot.slot === undefined) return [];
  const running = slots.value[boot.slot];
  const squashfsBytes = Number(argumentValue(parseCmdline(cmdline.value), "corium.hashoffset") ?? 0);
  const sources: Source[] = [];
  for (const { path, sizeBytes } of [{ ...running.root, sizeBytes: squashfsBytes }, running.boot]) {
    const pieces = await readPieces(large, path, sizeBytes);
    if (pieces.ok) sources.push({ path, pieces: pieces.value });
  }
  return sources;
}
