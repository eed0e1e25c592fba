/**
 * What bootstrap is doing right now, in `/run/corium/bootstrap.json`: for consoles, also while the API is off or not
 * up yet. The record that lasts is the operation in the database.
 */
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";

export const bootstrapStatusPath = (runDir: string): string => `${runDir}/bootstrap.json`;

const schema = z.object({
  /** `idle`: nothing to do until somebody claims the node or gives it a document. */
  state: z.enum(["idle", "waiting", "running", "failed", "done"]),
  /** `install` on a live system, `bootstrap` from disk. */
  kind: z.enum(["install", "bootstrap"]),
  step: z.object({ id: z.string(), title: z.string() }).optional(),
  /** What it is doing or waiting for. */
  message: z.string().optional(),
  /** Why it failed: the chain on the first line, details and hints below. */
  error: z.array(z.string()).optional(),
  warnings: z.array(z.string()).optional(),
  /** Without a document: places where none was, each with its reason. */
  looked: z.array(z.string()).readonly().optional(),
});

export type BootstrapStatus = z.infer<typeof schema>;

export const writeBootstrapStatus = (status: BootstrapStatus): string => `${JSON.stringify(status)}\n`;

/** A torn or foreign file is no status; nobody may crash over it. */
export function parseBootstrapStatus(text: string): BootstrapStatus | undefined {
  return schema.safeParse(parseJson(text)).data;
}

/** One of `warnings` as it is shown. Those that were findings say already what they are. */
export const warningLine = (text: string): string => `warning: ${text.replace(/^warning: /, "")}`;
