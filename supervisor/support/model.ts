/** The types that describe a support archive's inputs and contents. */
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { NodeStateStore } from "../../state/open.ts";

export interface SupportArchiveDependencies {
  readonly host: Host;
  readonly paths: NodePaths;
  readonly state: NodeStateStore;
  readonly version: string;
}

/** The unmasked content of one file in a support archive. archive.ts masks all of them in one place. */
export type SupportPartContent =
  /** `note` describes what is wrong with the content or missing from it. */
  | { readonly text: string; readonly note?: string | undefined }
  | { readonly json: unknown; readonly note?: string | undefined };

/** One file of a support archive. If `read` throws, the archive's index lists the file as missing, with the reason. */
export interface SupportArchivePart {
  readonly name: string;
  /** Replaces the usual time limit of a part. */
  readonly timeoutMs?: number;
  readonly read: () => SupportPartContent | Promise<SupportPartContent>;
}

export const SUPPORT_PART_BUDGET_BYTES = 4 * 1024 * 1024;

/** This file has the last lines of the kernel's log from its most recent panics. */
export const KERNEL_PANIC_LOG_PATH = "/var/log/kernel-panic.log";
export const KERNEL_PANIC_PART_NAME = "journal/kernel-panic.log";
