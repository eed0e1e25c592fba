/** Resolves the settings of one claim or named directory. */
import type { Document } from "../../config/document.ts";
import type { CopyConsistency, VolumeBackupBlock } from "./model.ts";

export interface SourceSettings {
  readonly consistency: CopyConsistency;
  readonly maxPauseMs: number;
  readonly excludeFiles: readonly string[];
}

const matchesName = (pattern: string, name: string): boolean =>
  pattern.startsWith("/") || name.startsWith("/") ? pattern === name : new Bun.Glob(pattern).match(name);

export const isExcluded = ({ backup }: Document, name: string): boolean =>
  backup?.volumes?.exclude?.some((pattern) => matchesName(pattern, name)) === true;

export function resolveSourceSettings(block: VolumeBackupBlock, name: string): SourceSettings {
  const own = block.overrides?.find((each) => matchesName(each.name, name));
  return {
    consistency: own?.consistency ?? block.consistency,
    maxPauseMs: (own?.maxPauseSeconds ?? block.maxPauseSeconds) * 1000,
    excludeFiles: [...(block.excludeFiles ?? []), ...(own?.excludeFiles ?? [])],
  };
}
