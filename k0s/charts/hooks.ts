/** Pure logic that reads the hooks in Helm's record of an upgrade, and decides whether one of them has failed. */
import { parse } from "yaml";
import { getValueAtPath } from "../../config/path.ts";

/** A hook that runs a program during an upgrade. Hooks of other kinds only create an object, which is safe to repeat. */
export interface UpgradeHook {
  readonly kind: "Job" | "Pod";
  readonly namespace: string;
  readonly name: string;
  /** Helm's phase of the hook. It is empty until Helm starts the hook. */
  readonly phase: string;
}

export interface UpgradeAttempt {
  readonly version: string;
  /** Set while Helm works on the attempt, and for good if Helm was killed. */
  readonly isPending: boolean;
  /** Helm's error, once the attempt has failed. */
  readonly description: string;
  readonly values: unknown;
  readonly hooks: readonly UpgradeHook[];
}

export function textAt(object: unknown, ...path: string[]): string {
  const value = getValueAtPath(object, path);
  return typeof value === "string" ? value : "";
}

export function listAt(object: unknown, ...path: string[]): readonly unknown[] {
  const value = getValueAtPath(object, path);
  return Array.isArray(value) ? value : [];
}

function parseManifestNamespace(manifest: string): string {
  try {
    return textAt(parse(manifest, { uniqueKeys: false }), "metadata", "namespace");
  } catch {
    return "";
  }
}

/** Parses a release as `decodeHelmRelease` returns it. */
export function parseUpgradeAttempt(release: unknown): UpgradeAttempt {
  const hooks = listAt(release, "hooks").flatMap((hook): readonly UpgradeHook[] => {
    const kind = textAt(hook, "kind");
    const isForUpgrade = listAt(hook, "events").some((event) => event === "pre-upgrade" || event === "post-upgrade");
    if (!isForUpgrade || (kind !== "Job" && kind !== "Pod")) return [];
    const namespace = parseManifestNamespace(textAt(hook, "manifest")) || textAt(release, "namespace");
    return [{ kind, namespace, name: textAt(hook, "name"), phase: textAt(hook, "last_run", "phase") }];
  });
  return {
    version: textAt(release, "chart", "metadata", "version"),
    isPending: textAt(release, "info", "status") === "pending-upgrade",
    description: textAt(release, "info", "description"),
    values: getValueAtPath(release, ["config"]),
    hooks,
  };
}

/** Helm's error if the cluster rejected a hook's object, for example while a webhook starts. That hook has not run. */
const NOT_CREATED = /warning: Hook (?:pre|post)-upgrade /;

/** Returns the hook that Helm started and did not see succeed. Helm runs one hook at a time. */
export const findUnfinishedHook = ({ hooks, description }: UpgradeAttempt): UpgradeHook | undefined =>
  NOT_CREATED.test(description) ? undefined : hooks.find(({ phase }) => phase !== "" && phase !== "Succeeded");

/** Returns true if k0s stopped, lost the lead or lost power during the attempt. */
export const isAttemptInterrupted = ({ isPending, description }: UpgradeAttempt): boolean =>
  isPending || /context canceled|operation interrupted/i.test(description);

export type HookState = "running" | "succeeded" | "failed" | "absent";

/** Returns the state of a hook's Job or Pod. */
export function parseHookState(object: unknown): HookState {
  const holds = (type: string): boolean =>
    listAt(object, "status", "conditions").some(
      (one) => textAt(one, "type") === type && textAt(one, "status") === "True",
    );
  const phase = textAt(object, "status", "phase");
  if (holds("Failed") || phase === "Failed") return "failed";
  return holds("Complete") || phase === "Succeeded" ? "succeeded" : "running";
}

/** A container of a hook whose log may explain a failure. */
export interface HookContainer {
  readonly pod: string;
  readonly container: string;
  /** Absent while the container's first run has not ended. */
  readonly exitCode?: number;
}

/**
 * Selects the first container that has failed, or else one that runs. The first failure is the cause, and a Job's own
 * retries often show only its consequences. Pods from before `sinceMs` belong to an earlier attempt.
 */
export function selectHookContainer(pods: readonly unknown[], sinceMs: number): HookContainer | undefined {
  const createdMs = (pod: unknown): number => Date.parse(textAt(pod, "metadata", "creationTimestamp"));
  const containers = pods
    .filter((pod) => createdMs(pod) >= sinceMs)
    .toSorted((a, b) => createdMs(a) - createdMs(b))
    .flatMap((pod) =>
      [...listAt(pod, "status", "initContainerStatuses"), ...listAt(pod, "status", "containerStatuses")].flatMap(
        (status): readonly HookContainer[] => {
          const names = { pod: textAt(pod, "metadata", "name"), container: textAt(status, "name") };
          if (getValueAtPath(status, ["state", "running"]) !== undefined) return [names];
          const exitCodeIn = (state: string): unknown => getValueAtPath(status, [state, "terminated", "exitCode"]);
          const exitCode = exitCodeIn("state") ?? exitCodeIn("lastState");
          return typeof exitCode === "number" && exitCode !== 0 ? [{ ...names, exitCode }] : [];
        },
      ),
    );
  return containers.find(({ exitCode }) => exitCode !== undefined) ?? containers[0];
}
