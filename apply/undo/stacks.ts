/**
 * Identifies the manifest stacks that an apply adds, because rolling them back involves cluster objects as well as
 * files.
 */
import { parseManifestObjects } from "../../k0s/objects/batch.ts";
import { K0S_MANIFESTS_DIR } from "../../k0s/paths.ts";
import type { PlannedFileChange } from "../plan.ts";
import type { UndoRecord } from "./model.ts";

export const isStackDirectory = (directory: string): boolean => directory.startsWith(`${K0S_MANIFESTS_DIR}/`);

/**
 * Lists each new stack directory with its objects. Only the objects' identities are kept, because their content may be
 * secret.
 */
export const listNewStacksWithObjects = (
  directories: readonly string[],
  files: readonly PlannedFileChange[],
): NonNullable<UndoRecord["newStacks"]> =>
  directories.filter(isStackDirectory).map((folder) => {
    const texts = files.flatMap((each) =>
      each.action === "write" && each.path.startsWith(`${folder}/`) ? [each.file.content] : [],
    );
    const objects = texts.flatMap(parseManifestObjects).map(({ whole: _whole, ...id }) => id);
    return { folder, objects };
  });
