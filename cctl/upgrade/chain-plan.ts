/** Plans an upgrade through several releases: one phase for each release, in which the nodes that are behind take it. */
import type { IndexedRelease } from "../../lib/bundle/index-model.ts";
import { type ReleaseStep, isBehind, planUpgradePath } from "../../lib/bundle/index-steps.ts";
import { k0sMinorDistance } from "../../lib/bundle/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type Phase, listMembers, runsControlPlane } from "../engine/model.ts";
import type { UpgradeCluster } from "./cluster.ts";
import type { UpgradeCommandOptions, UpgradeNode } from "./model.ts";
import { isClusteredNode, isControllerNode } from "./plan.ts";

export interface ReleasePhase extends Phase {
  readonly kind: "release";
  readonly release: ReleaseStep;
  /** The phase's position, such as `step 2 of 4`. */
  readonly title: string;
  readonly nodes: readonly UpgradeNode[];
  /** True if a node gets another minor version of Kubernetes. */
  readonly changesMinor: boolean;
  readonly isBackedUp: boolean;
}

export const formatHostnames = (nodes: readonly UpgradeNode[]): string =>
  nodes.map(({ status }) => status.hostname).join(", ");

/** Returns no phase if no node is behind, and fails if the newest release cannot be reached. */
export function planReleasePhases(
  listed: readonly IndexedRelease[],
  nodes: readonly UpgradeNode[],
  cluster: UpgradeCluster | undefined,
  options: UpgradeCommandOptions,
): Result<readonly ReleasePhase[], AppError> {
  const usable = checkIndexFitsNodes(listed, nodes);
  if (!usable.ok) return usable;
  const running = nodes.map(({ releases }) => ({ ...releases.running, architecture: releases.architecture }));
  const { steps, gap } = planUpgradePath(listed, running);
  if (gap !== undefined)
    return err({
      ...gap,
      hint: "add it to the directory and its index, or install its bundle with cctl upgrade first",
    });
  const phases = steps.map((release, at): ReleasePhase => {
    const before = ({ releases }: UpgradeNode) =>
      steps.slice(0, at).findLast((earlier) => isBehind(releases.running, earlier)) ?? releases.running;
    const getsMinor = (node: UpgradeNode): boolean => k0sMinorDistance(before(node), release) > 0;
    const behind = nodes.filter((node) => isBehind(before(node), release));
    const isMixed = cluster?.controllers.some((node) => !getsMinor(node)) === true;
    const hasDataToBackUp = behind.some(
      (node) => runsControlPlane(node) && getsMinor(node) && !(isMixed && isControllerNode(node)),
    );
    const isBackedUp = hasDataToBackUp && options.trial.skipBackup !== true;
    const title = `step ${at + 1} of ${steps.length}`;
    const backup = isBackedUp ? "back up, then " : "";
    return {
      kind: "release",
      release,
      title,
      nodes: behind,
      changesMinor: behind.some(getsMinor),
      isBackedUp,
      stops: options.isClusterIgnored ? "quorum-waived" : behind.filter(isControllerNode),
      steps: [`${title}: ${backup}upgrade ${formatHostnames(behind)} to ${release.version}, k0s ${release.k0sVersion}`],
    };
  });
  const isWhole =
    phases.filter(({ changesMinor }) => changesMinor).length > 1 ? checkWholeCluster(nodes, cluster) : ok(undefined);
  return isWhole.ok ? ok(phases) : isWhole;
}

/** A node does not report its variant or whether it is a development build, so the index must leave no choice. */
function checkIndexFitsNodes(listed: readonly IndexedRelease[], nodes: readonly UpgradeNode[]): Result<void, AppError> {
  for (const { label, releases } of nodes) {
    const { architecture } = releases;
    const fitting = listed.filter((release) => release.architecture === architecture);
    const kinds = new Set(fitting.map(({ compatible, variant = "stock" }) => `${compatible} (${variant})`));
    if (kinds.size === 0) {
      return fail("architecture", `${label} is an ${architecture} node, but the index has no bundle for that`, {
        hint: `add the ${architecture} bundles to the directory, and run ./dev publish`,
      });
    }
    if (kinds.size > 1) {
      return fail("compatible", `the index mixes bundles for ${[...kinds].join(" and ")}`, {
        hint: "publish each kind in its own directory",
      });
    }
  }
  return ok(undefined);
}

/** A member that is left out would fall several minor versions behind the others, which Kubernetes does not support. */
function checkWholeCluster(nodes: readonly UpgradeNode[], cluster: UpgradeCluster | undefined): Result<void, AppError> {
  if (!nodes.some(isClusteredNode)) return ok(undefined);
  const message = "an upgrade through several minor versions of Kubernetes must include every node of the cluster";
  if (cluster === undefined) {
    return fail("not-all", `${message}, and no controller was queried for them`, {
      hint: "pass the cluster file with -f and without --ignore-cluster, or upgrade with one bundle at a time",
    });
  }
  const missing = listMembers(cluster.first).filter(({ name }) => nodes.every((node) => node.name !== name));
  if (missing.length === 0) return ok(undefined);
  return fail("not-all", `${message}; not included: ${missing.map(({ name }) => name).join(", ")}`, {
    hint: "add the missing nodes to the command or the cluster file, or remove them from the cluster",
  });
}

/** Checks that `--kubernetes` was given if any step needs it, so that no later step stops for it. */
export function checkMinorConsent(
  phases: readonly ReleasePhase[],
  { consent }: UpgradeCommandOptions,
): Result<void, AppError> {
  if (consent.kubernetes === true || !phases.some(({ changesMinor }) => changesMinor)) return ok(undefined);
  return fail("k0s-minor", "these steps change the Kubernetes minor version; no node was changed", {
    hint: "check what Kubernetes removes in each of these versions, then pass --kubernetes to confirm",
  });
}
