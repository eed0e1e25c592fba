import type { Document } from "../config/document.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { FirstBootChoices } from "../lib/core/first-boot-choices.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { k0sInstallArgv, joinsExistingCluster } from "./argv.ts";
import { buildClusterConfig, buildPatchedClusterConfig } from "./cluster-config.ts";
import { renderAddressWaitDropIn } from "./address-wait.ts";
import { lintHelmCharts, lintHelmRepositories } from "./lint-charts.ts";
import { lintClusterConfig, lintControllerLoadBalancing } from "./lint.ts";
import { K0S_CONFIG_PATH, K0S_JOIN_TOKEN_PATH, K0S_MANIFESTS_DIR } from "./paths.ts";
import { formatPortableYaml } from "./yaml.ts";
import { listManifestStacks } from "./volumes/render.ts";

export interface RenderedK0sConfig {
  readonly files: readonly RenderedFile[];
  /** The arguments of k0s, starting with `install`, or null if the node has no role. */
  readonly installArgv: readonly string[] | null;
  readonly findings: readonly Finding[];
}

/** Only root may read these files, because chart values and manifests often contain secrets. */
const PRIVATE_MODE = 0o600;

export function renderManifests(document: Document): readonly RenderedFile[] {
  return listManifestStacks(document).flatMap((stack) =>
    stack.files.map((file) => ({
      path: `${K0S_MANIFESTS_DIR}/${stack.name}/${file.name}`,
      mode: PRIVATE_MODE,
      content: file.content,
    })),
  );
}

/**
 * Renders everything that k0s reads on this node. The same document and addresses give the same bytes on a workstation
 * and on the node. A worker gets no k0s.yaml, and a node without a role gets nothing.
 */
export function renderK0sConfig(
  input: Omit<FirstBootChoices, "vrrpInterface"> & { readonly document: Document },
): RenderedK0sConfig {
  const { document, addresses } = input;
  // Validation has refused the new values, and one that a node already has must always render.
  const findings = lintK0sSettings(document, addresses).map((found): Finding => ({ ...found, severity: "warning" }));
  if (document.role === undefined) return { files: [], installArgv: null, findings };
  const files: RenderedFile[] = [];
  if (document.role !== "worker") {
    const content = formatPortableYaml(buildClusterConfig(document, addresses));
    files.push({ path: K0S_CONFIG_PATH, mode: PRIVATE_MODE, content });
  }
  if (joinsExistingCluster(document)) {
    const field = document.join?.tokenFrom === undefined ? "join.token" : "join.tokenFrom";
    files.push({ path: K0S_JOIN_TOKEN_PATH, mode: PRIVATE_MODE, content: `<secret:${field}>\n` });
  }
  files.push(...renderManifests(document), ...renderAddressWaitDropIn(document, addresses));
  return { files, installArgv: k0sInstallArgv(document, addresses, input.isAutopilotOff), findings };
}

/** Checks what k0s will read. An error applies only to a value that the node does not have yet. */
export function lintK0sSettings(document: Document, addresses: FirstBootChoices["addresses"]): readonly Finding[] {
  const { patch } = document.k0s;
  // A node without a role renders nothing, but its patch is still linted so that mistakes show early.
  if (document.role === "worker" || (document.role === undefined && Object.keys(patch).length === 0)) return [];
  const patched = buildPatchedClusterConfig(document, addresses);
  const findings = lintClusterConfig(patched, document, addresses.unicastSourceIp !== undefined);
  if (document.role === undefined) return findings;
  const config = buildClusterConfig(document, addresses);
  return [
    ...findings,
    ...lintControllerLoadBalancing(document, config),
    ...lintHelmCharts(config, patch),
    ...lintHelmRepositories(config, document),
  ];
}
