/** Finds the releases of an index that lead, one upgrade after the other, from older releases to the newest. */
import { compare, compareBuild, gte, lte, valid } from "semver";
import { type AppError, appError } from "../core/app-error.ts";
import type { IndexedRelease } from "./index-model.ts";
import { type InstalledRelease, k0sMinorDistance } from "./model.ts";
import { checkUpgradeAllowed } from "./upgrade-rules.ts";

type Versions = Pick<InstalledRelease, "version" | "k0sVersion">;

/** The part of its running release that every node reports. */
export type RunningRelease = Pick<InstalledRelease, "version" | "k0sVersion" | "architecture" | "digest">;

/** One release, with its bundle for each architecture. */
export interface ReleaseStep extends Versions {
  readonly bundles: readonly IndexedRelease[];
}

export interface UpgradePath {
  /** The fewest steps to the newest release that can be reached. Among equally short paths, it has the newest steps. */
  readonly steps: readonly ReleaseStep[];
  /** Why the steps end before the newest release. Absent if they reach it. */
  readonly gap?: AppError;
}

export const compareK0sVersions = (a: string, b: string): number =>
  valid(a) && valid(b) ? compareBuild(a, b) : a.localeCompare(b);

const compareVersions = (a: Versions, b: Versions): number =>
  compare(a.version, b.version) || compareK0sVersions(a.k0sVersion, b.k0sVersion);

/** Returns true if a node has yet to take this step. One version of Corium may be built with several of k0s. */
export const isBehind = (running: Versions, step: Versions): boolean =>
  compareVersions(running, step) < 0 || k0sMinorDistance(running, step) > 0;

const isNotOlder = (release: Versions, than: Versions): boolean =>
  k0sMinorDistance(than, release) >= 0 && gte(release.version, than.version);

export const findStepBundle = ({ bundles }: ReleaseStep, architecture: string): IndexedRelease | undefined =>
  bundles.find((bundle) => bundle.architecture === architecture);

/** Returns true if the same nodes can run both releases. */
export const isSameImageKind = (a: InstalledRelease, b: InstalledRelease): boolean =>
  a.architecture === b.architecture && a.compatible === b.compatible && a.variant === b.variant;

/**
 * Plans the steps for nodes that upgrade together. Each step brings every node that is behind it to that release, so
 * nodes that an interrupted upgrade has left behind catch up first. `listed` must have only bundles of the nodes'
 * variant and `compatible` string.
 */
export function planUpgradePath(listed: readonly IndexedRelease[], nodes: readonly RunningRelease[]): UpgradePath {
  const candidates = groupIntoSteps(listed).filter((step) => {
    const behind = nodes.filter((node) => isBehind(node, step));
    return behind.length > 0 && behind.every((node) => isNotOlder(step, node));
  });
  const [newest] = candidates;
  if (newest === undefined) return { steps: [] };
  // This is a breadth-first search: the loop also visits the entries that it adds.
  const start = { steps: [] as readonly ReleaseStep[], nodes };
  const reached = new Map<ReleaseStep | undefined, typeof start>([[undefined, start]]);
  for (const from of reached.values()) {
    for (const step of candidates) {
      if (reached.has(step) || !from.nodes.some((node) => isBehind(node, step))) continue;
      if (findRefusal(step, from.nodes) !== undefined) continue;
      const steps = [...from.steps, step];
      if (step === newest) return { steps };
      const upgraded = from.nodes.map(
        (node) => (isBehind(node, step) && findStepBundle(step, node.architecture)) || node,
      );
      reached.set(step, { steps, nodes: upgraded });
    }
  }
  const furthest = reached.get(candidates.find((step) => reached.has(step))) ?? start;
  const blocked = candidates.findLast(
    (step) => !reached.has(step) && furthest.nodes.some((node) => isBehind(node, step)),
  );
  const cause = findRefusal(blocked ?? newest, furthest.nodes);
  const message = `a release is missing on the way to ${newest.version}`;
  return { steps: furthest.steps, gap: appError(cause?.code ?? "too-old", message, cause && { cause }) };
}

/** Returns the releases newest first, in an order that does not depend on that of the index. */
function groupIntoSteps(listed: readonly IndexedRelease[]): readonly ReleaseStep[] {
  const steps: (Versions & { readonly bundles: IndexedRelease[] })[] = [];
  for (const bundle of listed.toSorted((a, b) => compareVersions(b, a) || a.digest.localeCompare(b.digest))) {
    const last = steps.at(-1);
    if (last !== undefined && compareVersions(last, bundle) === 0) last.bundles.push(bundle);
    else steps.push({ version: bundle.version, k0sVersion: bundle.k0sVersion, bundles: [bundle] });
  }
  return steps;
}

function findRefusal(step: ReleaseStep, nodes: readonly RunningRelease[]): AppError | undefined {
  for (const node of nodes.filter((one) => isBehind(one, step))) {
    const offered = findStepBundle(step, node.architecture);
    if (offered === undefined)
      return appError("architecture", `release ${step.version} has no bundle for ${node.architecture}`);
    const { version, k0sVersion, digest } = node;
    const running = { ...offered, version, k0sVersion, digest };
    const consent = { kubernetes: true };
    const allowed = checkUpgradeAllowed({ running, offered, datastoreK0s: k0sVersion, failed: [], consent });
    if (!allowed.ok) return allowed.error;
  }
  return undefined;
}

/**
 * Returns the releases that some node may need as a step. A release is not needed if a newer one with the same minor
 * version of k0s can be installed wherever it can, and leads to the same later minor versions.
 */
export function listNeededSteps(listed: readonly IndexedRelease[]): readonly IndexedRelease[] {
  return listed.filter((release) => {
    const later = listed.filter((other) => isSameImageKind(other, release) && compareVersions(other, release) > 0);
    const laterMinors = later.filter((other) => k0sMinorDistance(release, other) > 0);
    return !later.some(
      (other) =>
        k0sMinorDistance(release, other) === 0 &&
        lte(other.minFrom, release.minFrom) &&
        laterMinors.every((next) => isNotOlder(next, other)),
    );
  });
}
