/** What a support archive is made from, and of. */
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { State } from "../../state/open.ts";

export interface SupportPorts {
  readonly host: Host;
  readonly paths: Paths;
  readonly state: State;
  readonly version: string;
}

/** Neither is masked yet: that is done to all of them, in one place. */
export type Content =
  /** `note`: what is wrong with it, or missing from it. */
  | { readonly text: string; readonly note?: string | undefined }
  | { readonly json: unknown; readonly note?: string | undefined };

/** One file of the archive. One that can't be had throws, and is named with the reason. */
export interface SupportPart {
  readonly name: string;
  readonly read: () => Content | Promise<Content>;
}

export const PART_BYTES = 4 * 1024 * 1024;
