import type { Document } from "../config/document.ts";
import { K0S_KUBELET_DIRECTORY, kubeletDirectoryOf } from "../config/kubernetes/kubelet-directory.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { kubeletNodeIps } from "./addresses.ts";
import { formatLabels, formatTaint } from "./labels/model.ts";
import { K0S_CONFIG_PATH, K0S_JOIN_TOKEN_PATH, type K0sUnitName } from "./paths.ts";

function roleArgv(document: Document): readonly string[] {
  switch (document.role) {
    case "single":
      return ["install", "controller", "--config", K0S_CONFIG_PATH, "--single"];
    case "controller":
      return ["install", "controller", "--config", K0S_CONFIG_PATH];
    case "controller+worker":
      return ["install", "controller", "--config", K0S_CONFIG_PATH, "--enable-worker", "--no-taints"];
    case "worker":
      return ["install", "worker"];
    case undefined:
      return [];
    default:
      return document.role satisfies never;
  }
}

export const k0sUnitNameOf = (document: Document): K0sUnitName =>
  document.role === "worker" ? "k0sworker" : "k0scontroller";

export const joinsExistingCluster = (document: Document): boolean =>
  document.join?.token !== undefined || document.join?.tokenFrom !== undefined;

/**
 * Returns true if a first boot or an upgrade turns k0s's Autopilot off. Autopilot cannot replace the k0s of a read-only image,
 * and its role lets every kubelet change all Nodes and delete all pods. Workers follow their controllers. A manifest
 * with one of Autopilot's kinds could not be applied without it.
 */
export const shouldDisableAutopilot = ({ role, manifests }: Document): boolean =>
  role !== "worker" &&
  !manifests.some(({ files }) => files.some(({ content }) => content?.includes("autopilot.k0sproject.io/") === true));

/**
 * Returns the arguments of `k0s`, starting with `install`, or null if the node has no role. They hold no secret,
 * because the join token is passed as a file.
 */
export function k0sInstallArgv(
  document: Document,
  addresses: RecordedNodeIps,
  isAutopilotOff = false,
): string[] | null {
  if (document.role === undefined) return null;
  const argv = [...roleArgv(document)];
  // The update prober contacts the k0s project for newer versions regardless of the `telemetry` setting.
  const disabled = [...(isAutopilotOff ? ["autopilot"] : []), "update-prober"];
  if (document.role !== "worker") argv.push("--disable-components", disabled.join(","));
  if (joinsExistingCluster(document)) argv.push("--token-file", K0S_JOIN_TOKEN_PATH);
  const kubeletDirectory = kubeletDirectoryOf(document);
  if (kubeletDirectory !== K0S_KUBELET_DIRECTORY) argv.push("--kubelet-root-dir", kubeletDirectory);
  const ips = kubeletNodeIps(document, addresses);
  if (ips.length > 0) argv.push("--kubelet-extra-args", `--node-ip=${ips.join(",")}`);
  const { labels, taints } = document.node;
  if (Object.keys(labels).length > 0) argv.push("--labels", formatLabels(labels).join(","));
  if (taints.length > 0) argv.push("--taints", taints.map(formatTaint).join(","));
  return argv;
}
