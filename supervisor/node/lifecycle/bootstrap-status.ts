/**
 * Defines `/run/corium/bootstrap.json`, which holds bootstrap's current status. Consoles read it, even if the API is
 * disabled or not up yet. The permanent record is the operation in the database.
 */
import { z } from "zod";
import { parseJson } from "../../../lib/core/json.ts";
import type { RestoreConflict } from "../../../api/restore-conflict.ts";

export const bootstrapStatusPath = (runDir: string): string => `${runDir}/bootstrap.json`;

const schema = z.object({
  /** `idle` means that bootstrap has nothing to do until the node is claimed or given a document. */
  state: z.enum(["idle", "waiting", "running", "failed", "done"]),
  /** The kind is `install` on a live system and `bootstrap` when booted from disk. */
  kind: z.enum(["install", "bootstrap"]),
  /** True while a running bootstrap has yet to look for a document, so it may well turn out to be idle. */
  isPreparing: z.boolean().optional(),
  step: z.object({ id: z.string(), title: z.string() }).optional(),
  /** The titles of the steps that this run has started, so that a console can also show those between two polls. */
  startedSteps: z.array(z.string()).optional(),
  /** Describes what bootstrap is doing or waiting for. */
  message: z.string().optional(),
  /** Explains a wait, for example with the disks that are present and why they do not match. */
  details: z.array(z.string()).readonly().optional(),
  /** The failure as lines of text: first the error chain, then details and hints. */
  error: z.array(z.string()).optional(),
  /** The code of the failure's innermost cause. */
  errorCode: z.string().optional(),
  /** The conflicts at which the first boot has failed. */
  conflicts: z.custom<readonly RestoreConflict[]>(Array.isArray).optional(),
  warnings: z.array(z.string()).optional(),
  /** If no document was found, the locations that were searched, each with the reason it had none. */
  looked: z.array(z.string()).readonly().optional(),
});

export type BootstrapStatus = z.infer<typeof schema>;

export const serializeBootstrapStatus = (status: BootstrapStatus): string => `${JSON.stringify(status)}\n`;

/** Returns undefined for a partly written or unrelated file, so that readers never crash on it. */
export function parseBootstrapStatus(text: string): BootstrapStatus | undefined {
  return schema.safeParse(parseJson(text)).data;
}

/** Starts a message with "warning: ". A formatted finding already has that word, at the start or after its position. */
export const formatWarningLine = (text: string): string => `warning: ${text.replace(/^(.*?: )??warning: /, "$1")}`;
