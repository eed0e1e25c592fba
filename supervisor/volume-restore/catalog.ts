/** Opens the repositories that a restore may take data from, and lists their good copies. Nothing here writes to them. */
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import type { LockedRepository, RepositoryPasswords, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { formatClaimName, parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { listSnapshots } from "../../restic/calls.ts";
import {
  EMPTY_TAG,
  fromStagePath,
  type GoodCopy,
  isOfCluster,
  listExcludedClaims,
  type OrderedSnapshot,
  type RepositoryDependencies,
  selectCompleteCopies,
  selectEmptyCopies,
} from "../volume-backup/model.ts";
import { openVolumeDestination } from "../volume-backup/destination.ts";
import { readFutureLimitMs } from "../volume-backup/future-limit.ts";
import { compareNewestFirst, orderSnapshots } from "../volume-backup/order.ts";
import {
  type StoredRepository,
  listRepositories,
  listRepositoriesWithoutPassword,
  openRepository,
} from "../volume-backup/repositories.ts";
import { readTakeovers } from "../volume-backup/takeovers.ts";
import type { RestoreHistory } from "./choose-copy.ts";
import { readRollbacks } from "./rollbacks.ts";
import type { UnreadableRepository } from "./select.ts";

export interface CopyAccess {
  readonly document: Document;
  /** The cluster name under which the repositories are stored. */
  readonly cluster: string;
  readonly passwords: RepositoryPasswords;
}

export interface Catalog extends RestoreHistory {
  /** The repositories whose passwords are missing. Nothing is opened until this is empty. */
  readonly locked: readonly LockedRepository[];
  /** The repositories of other clusters that were not opened, because the request did not bring their passwords. */
  readonly otherClusters: readonly LockedRepository[];
  /** Newest first. */
  readonly snapshots: readonly VolumeSnapshot[];
  /** Newest first. They are apart from `snapshots`, because no restore may choose one by itself. */
  readonly safetyCopies: readonly VolumeSnapshot[];
  readonly unreadable: readonly UnreadableRepository[];
}

export const EMPTY_CATALOG: Catalog = {
  locked: [],
  otherClusters: [],
  snapshots: [],
  safetyCopies: [],
  unreadable: [],
  takeovers: [],
  rollbacks: [],
};

export const toSourceDocument = ({ document, cluster }: Omit<CopyAccess, "passwords">): Document => ({
  ...document,
  cluster: { ...document.cluster, name: cluster },
});

export function openRepositoryByName(
  ports: RepositoryDependencies,
  access: CopyAccess,
  name: string,
): ReturnType<typeof openRepository> {
  const password = access.passwords[name];
  if (password)
    return openRepository(ports, toSourceDocument(access), name, new Secret("repository password", password));
  const hint = "pass the private key of one of backup.recipients with --key FILE";
  return Promise.resolve(fail("wrong-key", "your backup key does not decrypt its password", { hint }));
}

const MISSING_PASSWORD_ERROR = appError("damaged", "its password file is missing", {
  hint: "if a lifecycle rule of the bucket has expired objects under volumes/, remove it and recover their earlier versions",
});

const failToRead = (cause: AppError) => fail("volume-restore", "failed to read the backup destination", { cause });

async function readHistory(
  ports: RepositoryDependencies,
  access: CopyAccess,
  clusterId: string | undefined,
): Promise<Result<RestoreHistory, AppError>> {
  const destination = await openVolumeDestination(ports, toSourceDocument(access));
  if (!destination.ok) return destination;
  const takeovers = await readTakeovers(destination.value, clusterId);
  if (!takeovers.ok) return takeovers;
  const rollbacks = await readRollbacks(destination.value, clusterId);
  return rollbacks.ok ? ok({ takeovers: takeovers.value, rollbacks: rollbacks.value }) : rollbacks;
}

export async function readCatalog(
  ports: RepositoryDependencies,
  access: CopyAccess,
  clusterId: string | undefined,
  includesNode: (node: string) => boolean,
): Promise<Result<Catalog, AppError>> {
  const listed = await listRepositories(ports, toSourceDocument(access));
  if (!listed.ok) return failToRead(listed.error);
  const repositories = listed.value.filter(({ node }) => includesNode(node.toLowerCase()));
  const hasPassword = ({ name }: StoredRepository): boolean => Object.hasOwn(access.passwords, name);
  const findOtherCluster = ({ info = { sequence: 0 } }: Pick<StoredRepository, "info">): string | undefined =>
    isOfCluster(info, clusterId) ? undefined : info.clusterId;
  const closed = repositories
    .filter((stored) => !hasPassword(stored))
    .map((stored): LockedRepository => {
      const otherCluster = findOtherCluster(stored);
      const encryptedPassword = stored.encryptedPassword.toBase64();
      return { id: stored.name, encryptedPassword, ...(otherCluster && { otherCluster }) };
    });
  const locked = closed.filter(({ otherCluster }) => otherCluster === undefined);
  if (locked.length > 0) return ok({ ...EMPTY_CATALOG, locked });
  const history = await readHistory(ports, access, clusterId);
  if (!history.ok) return failToRead(history.error);
  const { takeovers } = history.value;
  const rollbacks = history.value.rollbacks.filter(({ node }) => includesNode(node));
  const futureLimitMs = await readFutureLimitMs(ports.host);
  const snapshots: VolumeSnapshot[] = [];
  const unreadable: UnreadableRepository[] = [];
  const withoutPassword = await listRepositoriesWithoutPassword(ports, toSourceDocument(access), listed.value);
  if (!withoutPassword.ok) return failToRead(withoutPassword.error);
  const addUnreadable = (stored: Omit<StoredRepository, "encryptedPassword">, cause: AppError): void => {
    const error = appError("volume-restore", `failed to read repository ${stored.name}`, { cause });
    const [lastSequence, isOfOtherCluster] = [stored.info?.sequence ?? 0, findOtherCluster(stored) !== undefined];
    unreadable.push({ node: stored.node.toLowerCase(), error, lastSequence, isOfOtherCluster });
  };
  for (const stored of withoutPassword.value)
    if (includesNode(stored.node.toLowerCase())) addUnreadable(stored, MISSING_PASSWORD_ERROR);
  for (const stored of repositories.filter(hasPassword)) {
    const lastSequence = stored.info?.sequence ?? 0;
    const repository = await openRepositoryByName(ports, access, stored.name);
    const all = repository.ok ? await listSnapshots(ports.host, repository.value) : repository;
    if (all.ok) {
      const copies = selectCopies(orderSnapshots(all.value, futureLimitMs, lastSequence));
      snapshots.push(...copies.flatMap((copy) => toSnapshot(stored, copy, clusterId) ?? []));
    } else addUnreadable(stored, all.error);
  }
  snapshots.sort(compareNewestFirst);
  return ok({
    locked,
    otherClusters: closed,
    snapshots: snapshots.filter(({ isSafetyCopy }) => !isSafetyCopy),
    safetyCopies: snapshots.filter(({ isSafetyCopy }) => isSafetyCopy),
    unreadable,
    takeovers,
    rollbacks,
  });
}

/** Lists every copy that an operator may name, newest first. */
export const listAllCopies = ({ snapshots, safetyCopies }: Catalog): readonly VolumeSnapshot[] =>
  [...snapshots, ...safetyCopies].sort(compareNewestFirst);

const selectCopies = (all: readonly OrderedSnapshot[]) => [...selectCompleteCopies(all), ...selectEmptyCopies(all)];

function toSnapshot(
  stored: StoredRepository,
  copy: GoodCopy,
  ownCluster: string | undefined,
): VolumeSnapshot | undefined {
  const { id, at, path, source, sizeBytes, consistency, clusterId, sequence, isFromFuture, usedBytes, isSparse } = copy;
  const volume = parseVolumeDirectory(source.name);
  const name = source.kind === "directory" ? source.name : volume && formatClaimName(volume);
  if (name === undefined) return undefined;
  const original = fromStagePath(path);
  const excluded = listExcludedClaims(copy);
  const origin = { node: stored.node.toLowerCase(), repository: stored.name, ...(clusterId && { clusterId }) };
  return {
    id,
    at,
    name,
    path: original ?? path,
    ...(original && { isStaged: true }),
    sizeBytes,
    consistency,
    ...origin,
    ...(usedBytes !== undefined && { usedBytes }),
    ...(source.isSafety && { isSafetyCopy: true }),
    ...(isSparse && { isSparse }),
    ...(sequence && { sequence }),
    ...(excluded.length > 0 && { excluded }),
    ...(isFromFuture && { isFromFuture }),
    ...(!isOfCluster(copy, ownCluster) && { isOfOtherCluster: true }),
    ...(copy.tags.includes(EMPTY_TAG) && { isEmpty: true }),
  };
}

export const restoreError = (name: string, snapshot: VolumeSnapshot, cause: AppError): AppError =>
  appError("volume-restore", `failed to restore ${name} from snapshot ${formatSnapshotId(snapshot)}`, { cause });
