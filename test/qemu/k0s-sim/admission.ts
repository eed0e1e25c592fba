/** Validates objects as the Kubernetes API server does, with the same messages. */
import type { SimKubeObject } from "./resources.ts";
import { isRecord } from "./schema.ts";

const NAME = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;
/** The keys of a Chart's spec that are not strings. All other keys must be. */
const NON_STRING_KEYS = new Set(["forceUpgrade", "order", "repository", "insecure", "configFrom"]);

const typeOf = (value: unknown): string =>
  typeof value === "number" ? (Number.isInteger(value) ? "integer" : "number") : typeof value;

function findTypeErrors(value: Readonly<Record<string, unknown>>, path: string): readonly string[] {
  return Object.entries(value).flatMap(([key, each]) => {
    const at = `${path}.${key}`;
    if (key === "repository" && isRecord(each)) return findTypeErrors(each, at);
    if (NON_STRING_KEYS.has(key) || each === null || each === undefined || typeof each === "string") return [];
    const type = JSON.stringify(typeOf(each));
    return [`${at}: Invalid value: ${type}: ${at} in body must be of type string: ${type}`];
  });
}

export function findAdmissionError(object: SimKubeObject): string | undefined {
  const { name } = object.metadata;
  const [group] = object.apiVersion.split("/");
  const problems: string[] = [];
  if (!NAME.test(name) && group !== "rbac.authorization.k8s.io")
    problems.push(
      `metadata.name: Invalid value: ${JSON.stringify(name)}: a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character`,
    );
  const { spec } = object;
  if (group === "helm.k0sproject.io" && isRecord(spec)) problems.push(...findTypeErrors(spec, "spec"));
  if (problems.length === 0) return undefined;
  const kind = object.apiVersion.includes("/") ? `${object.kind}.${group}` : object.kind;
  return `${kind} ${JSON.stringify(name)} is invalid: ${problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`}`;
}
