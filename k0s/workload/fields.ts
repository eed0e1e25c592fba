/** Reads single fields of a Kubernetes object that has not been validated. */
import { getValueAtPath } from "../../config/path.ts";
import { isMap } from "../merge.ts";

export function textAt(object: unknown, ...path: readonly string[]): string | undefined {
  const value = getValueAtPath(object, path);
  return typeof value === "string" ? value : undefined;
}

export function listAt(object: unknown, ...path: readonly string[]): readonly unknown[] {
  const value = getValueAtPath(object, path);
  return Array.isArray(value) ? value : [];
}

/** Returns 0 for a missing field, because Kubernetes omits a count of zero. */
export function countAt(object: unknown, ...path: readonly string[]): number {
  const value = getValueAtPath(object, path);
  return typeof value === "number" ? value : 0;
}

export const timeAt = (object: unknown, ...path: readonly string[]): number =>
  Date.parse(textAt(object, ...path) ?? "") || 0;

export const conditionOf = (object: unknown, type: string): unknown =>
  listAt(object, "status", "conditions").find((condition) => textAt(condition, "type") === type);

/** Returns the entries of a map of labels, each as `KEY=VALUE`. */
export function labelsAt(object: unknown, ...path: readonly string[]): readonly string[] {
  const labels = getValueAtPath(object, path);
  return Object.entries(isMap(labels) ? labels : {}).map(([key, value]) => `${key}=${String(value)}`);
}
