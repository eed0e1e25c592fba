import type { RehearsalStatus } from "../restore.ts";

export const describeRehearsal = ({ cluster, backupAt }: RehearsalStatus): string =>
  `an isolated copy of cluster ${cluster} as of ${backupAt}; only a reset ends it`;
