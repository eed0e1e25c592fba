/**
 * Defines the records at a destination that say which copies a machine's data descends from. Run numbers alone cannot,
 * because a replaced machine that is switched on again takes the next one too. This file is pure.
 */
import { z } from "zod";

const sequenceSchema = z.int().nonnegative().max(1e12);

/** A machine has taken over the volumes of others, by a restore or by `cctl unfence`. */
export const takeoverSchema = z.object({
  id: z.string().regex(/^[0-9a-f]{12}$/),
  at: z.iso.datetime(),
  clusterId: z.string().optional(),
  /** The number of the destination's last run at that time. The machine's later copies supersede those up to it. */
  sequence: sequenceSchema,
  /** The names of the machines that it replaced. */
  nodes: z.array(z.string()),
  /** Their repositories, and the IDs of their own takeovers, since they may have had no repository yet. */
  predecessors: z.array(z.string()),
  /** The machine's own repository. Absent until its first run. */
  repository: z.string().optional(),
});

export type Takeover = Readonly<z.output<typeof takeoverSchema>>;

/** The last restore of one volume or named directory, which may have discarded what its newest copy holds. */
export const volumeRollbackSchema = z.object({
  at: z.iso.datetime(),
  clusterId: z.string().optional(),
  /** The number of the destination's last run at that time. */
  sequence: sequenceSchema,
  node: z.string(),
  name: z.string(),
  path: z.string(),
  /** The ID of the snapshot that was restored. */
  snapshot: z.string(),
});

export type VolumeRollback = Readonly<z.output<typeof volumeRollbackSchema>>;

export const TAKEOVER_FILE_PREFIX = "takeover-";
export const takeoverFileName = ({ id }: Pick<Takeover, "id">): string => `${TAKEOVER_FILE_PREFIX}${id}.json`;

/** Lists the takeovers that have replaced the owner of a repository, except those that it has taken back. */
export function listSuccessors(takeovers: readonly Takeover[], repository: string): readonly Takeover[] {
  const own = takeovers.filter((each) => each.repository === repository);
  const names = [repository, ...own.map(({ id }) => id)];
  const takenBack = own.flatMap(({ predecessors }) => predecessors);
  return takeovers.filter(
    (each) =>
      !own.includes(each) && !takenBack.includes(each.id) && each.predecessors.some((name) => names.includes(name)),
  );
}
