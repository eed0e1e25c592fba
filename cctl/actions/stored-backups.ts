/**
 * Chooses among the backups that a node lists. It goes by their names and by this machine's clock, so it also works if
 * the node's clock is still wrong.
 */
import type { BackupsAnswer, StoredBackup } from "../../api/backup.ts";
import { toBackupClusterId } from "../../lib/archive/names.ts";
import { type ParsedBackup, isInTheFuture, parseBackups, sortBackups } from "../../lib/archive/order.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { escapeControlChars } from "../output/printable.ts";
import type { NodeClient } from "../client/client.ts";
import { readClusterId } from "../nodes/same-cluster.ts";

export interface BackupListing extends BackupsAnswer {
  /** The ID of the node's cluster, if the node reports one. */
  readonly clusterId: string | undefined;
  readonly nowMs: number;
}

export interface NewestBackup {
  readonly name: string;
  readonly warnings: readonly string[];
}

type Backups = readonly ParsedBackup<StoredBackup>[];

const unique = (values: readonly string[]): readonly string[] => [...new Set(values)];
const listClusterIds = (backups: Backups): readonly string[] => unique(backups.map(({ clusterId }) => clusterId));

const isOfOtherCluster = ({ clusterId, file }: Backups[number], listing: BackupListing): boolean =>
  file.sender === undefined && listing.clusterId !== undefined && clusterId !== toBackupClusterId(listing.clusterId);

const describeFutureBackups = (backups: Backups, nowMs: number): readonly string[] =>
  unique(backups.flatMap(({ atMs, file }) => (isInTheFuture(atMs, nowMs) ? file.name : []))).map(
    (name) => `${name} is dated in the future by this machine's clock, so it is fetched only by name`,
  );

/** Adds the node's cluster ID to its list. A node that only holds other nodes' backups is not queried for it. */
export async function readBackupListing(
  client: NodeClient,
  answer: BackupsAnswer,
  nowMs: number,
): Promise<BackupListing> {
  const hasOwn = answer.backups.some(({ sender }) => sender === undefined);
  return { ...answer, nowMs, clusterId: hasOwn ? await readClusterId(client) : undefined };
}

/** Returns warnings about the backups that `selectNewestBackup` passes over. */
export function describeUnusualBackups(listing: BackupListing): readonly string[] {
  const backups = parseBackups(listing.backups);
  const others = listClusterIds(backups.filter((each) => isOfOtherCluster(each, listing)));
  return [
    ...describeFutureBackups(backups, listing.nowMs),
    ...(others.length === 0 ? [] : [`some backups belong to other clusters: ${others.join(", ")}`]),
  ];
}

/** Selects the newest backup of the node's cluster, or of `sender`. It never selects one from the future. */
export function selectNewestBackup(
  node: Pick<NodeClient, "name" | "label">,
  listing: BackupListing,
  sender: string | undefined,
): Result<NewestBackup, AppError> {
  const all = sortBackups(parseBackups(listing.backups.filter((each) => each.sender === sender)));
  const refuse = (reason: string, [example]: Backups): Result<never, AppError> =>
    fail("no-backup", `${node.label} ${reason}`, {
      details: listing.problems,
      hint: `choose one from \`cctl backup list ${node.name}\`, for example: cctl backup fetch ${node.name} ${example?.file.name}${sender === undefined ? "" : ` --sender ${sender}`}`,
    });
  if (all.length === 0) return noBackupFailure(node.label, listing, sender);
  if (sender === undefined && listing.clusterId === undefined && listClusterIds(all).length > 1)
    return refuse("has backups of several clusters, and does not report the ID of its own", all);
  const own = all.filter((each) => !isOfOtherCluster(each, listing));
  if (own.length === 0) return refuse("has only backups of other clusters", all);
  const [newest, ...older] = sortBackups(own.filter(({ atMs }) => !isInTheFuture(atMs, listing.nowMs)));
  if (newest === undefined) return refuse("has only backups that are dated in the future by this machine's clock", own);
  const later = older.find(({ atMs }) => isInTheFuture(atMs, newest.atMs));
  const successor = older.find((each) => each.hostname === newest.hostname && each.generation > newest.generation);
  const warnings = [
    ...describeFutureBackups(own, listing.nowMs),
    ...(later === undefined ? [] : [`${later.file.name} has a later date, but comes earlier in the sequence`]),
    ...(successor === undefined
      ? []
      : [
          `${newest.file.name} may be from a controller that a restore has replaced; the restored one made ${successor.file.name}`,
        ]),
  ];
  return ok({ name: newest.file.name, warnings });
}

function noBackupFailure(
  label: string,
  { backups, problems }: BackupsAnswer,
  sender: string | undefined,
): Result<never, AppError> {
  const senders = unique(backups.flatMap((each) => each.sender ?? [])).map((name) => escapeControlChars(name));
  return fail("no-backup", `${label} has no backup of ${sender ?? "its own"}`, {
    details: problems,
    ...(senders.length === 0
      ? {}
      : { hint: `the node holds backups for other nodes: pass --sender ${senders.join(" or ")}` }),
  });
}
