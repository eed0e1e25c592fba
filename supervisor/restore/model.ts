/** A restore as the API has it. */
import type { Backup } from "../../lib/archive/model.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host, LargeFiles } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Staged } from "./datastore/staged.ts";
import type { Removals } from "./datastore/removals.ts";
import type { State } from "../../state/open.ts";
import type { Restored } from "../../state/restored.ts";
import type { Upload } from "./upload.ts";

export interface RestorePorts {
  readonly host: Host;
  readonly state: State;
  readonly paths: Paths;
  readonly version: string;
  readonly freeBytes: LargeFiles["freeBytes"];
  readonly readInventory: () => Promise<Result<Inventory, AppError>>;
  /** The whole judgement of a document that this node is given. */
  readonly parse: (
    text: string,
    nowMs: number,
  ) => { readonly findings: readonly Finding[]; readonly document?: Document };
}

export interface RestoreService extends RestorePorts {
  readonly upload: Upload;
  readonly say: (line: string) => void;
}

/** Nothing is left to decide. */
export interface PlannedRestore {
  /** `k0s` is its archive in the staged upload. */
  readonly backup: Omit<Backup, "k0s" | "database"> & { readonly k0s: Staged };
  readonly restored: Restored;
  /** What the node is called, and the document that it runs, afterwards. */
  readonly hostname: string;
  readonly text: string;
  readonly document: Document;
  /** The former controllers that answered just now. */
  readonly answering: Restored["former"];
  /** The Nodes of the cluster as it is now, where that can be asked. */
  readonly nodes: readonly string[];
  readonly findings: readonly Finding[];
  /** What k0s will delete because `document` is not the backup's. */
  readonly removals: Removals;
}
