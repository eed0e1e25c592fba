/**
 * Plans the removal of files that earlier documents wrote and the corrected document no longer wants, when it is
 * corrected before the first boot completes. A dropped overlay would block k0s forever, and every leftover file would
 * take effect at the next boot. These functions are pure.
 */
import type { Document } from "../../../config/document.ts";
import { K0S_CONFIG_PATH, K0S_MANIFESTS_DIR } from "../../../k0s/paths.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { luksMappingName } from "../../../luks/argv.ts";
import { CRYPTTAB_PATH } from "../../../luks/render.ts";
import { listOverlayKeyFiles, overlayNameOfNetdevPath } from "../../../wireguard/render.ts";
import type { RemoveStaleConfigStep } from "../model.ts";
import { renderNodeConfig, type NodeRenderInput } from "../../../render/node-config.ts";
import { listTimerUnits } from "../../../render/timers.ts";

/** Files and crypttab entries that an earlier document may have written and the current one does not want. */
export interface StaleConfigArtifacts {
  readonly files: readonly string[];
  /** The names of volumes with a line in Corium's block of /etc/crypttab. */
  readonly volumes: readonly string[];
}

/** Mount files are left to the storage steps, because a mount unit must be stopped before its file is removed. */
const isMountConfigFile = (path: string): boolean =>
  path.endsWith(".mount") || /^\/etc\/systemd\/system\/[^/]+\.service\.d\/50-corium-(?!overlay-)/.test(path);

export function listStaleConfigCandidates(
  documents: readonly Document[],
  current: Omit<NodeRenderInput, "uuids" | "handedOver">,
): StaleConfigArtifacts {
  const pathsOf = (document: Document): readonly string[] =>
    renderNodeConfig({ ...current, document }).files.map(({ path }) => path);
  // Keys that the node generates are not rendered files. They must be kept explicitly, or every retry would generate
  // new ones.
  const keys = current.document.wireguard.flatMap(listOverlayKeyFiles).map(({ path }) => path);
  const wanted = new Set([...pathsOf(current.document), ...keys, CRYPTTAB_PATH]);
  const files = new Set(documents.flatMap(pathsOf).filter((path) => !wanted.has(path) && !isMountConfigFile(path)));
  const isDeclared = (name: string): boolean => current.document.luks.some((volume) => volume.name === name);
  const volumes = new Set(documents.flatMap(({ luks }) => luks.map(({ name }) => name)));
  return {
    files: [...files].toSorted(),
    volumes: [...volumes].filter((name) => !isDeclared(name)).toSorted(),
  };
}

const isK0sFile = (path: string): boolean => path === K0S_CONFIG_PATH || path.startsWith(`${K0S_MANIFESTS_DIR}/`);

/** Plans the step that removes leftovers of earlier documents. `found` lists those that exist on the node. */
export function planStaleConfigCleanup(
  found: StaleConfigArtifacts,
  hasK0sRecord: boolean,
): { readonly steps: readonly RemoveStaleConfigStep[]; readonly findings: readonly Finding[] } {
  const kept = hasK0sRecord ? found.files.filter(isK0sFile) : [];
  const files = found.files.filter((path) => !kept.includes(path));
  const stacks = [
    ...new Set(kept.filter((path) => path !== K0S_CONFIG_PATH).map((path) => path.split("/").at(-2) ?? "")),
  ];
  const findings = stacks.map((stack): Finding => ({
    severity: "warning",
    code: "earlier-stack",
    path: "manifests",
    message: `manifest stack '${stack}' is no longer in the document, but is kept because k0s was already started with it`,
    hint: `add the stack back to the document, or reset this node to remove it; removing ${K0S_MANIFESTS_DIR}/${stack} makes k0s delete the stack's objects`,
  }));
  if (files.length === 0 && found.volumes.length === 0) return { steps: [], findings };
  const overlays = files.flatMap((path) => overlayNameOfNetdevPath(path) ?? []);
  const descriptions = [...files, ...found.volumes.map((name) => `${name} in ${CRYPTTAB_PATH}`)];
  const step: RemoveStaleConfigStep = {
    kind: "node:earlier",
    id: "earlier",
    title: `remove configuration left by an earlier document: ${descriptions.join(", ")}`,
    files,
    overlays,
    timers: listTimerUnits(files.map((path) => ({ path }))),
    mappings: found.volumes.map(luksMappingName),
  };
  return { steps: [step], findings };
}
