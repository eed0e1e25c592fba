/** What the API server refuses of an object, in its words; undefined: nothing. */
import type { KubeObject } from "./resources.ts";
import { isRecord } from "./schema.ts";

const NAME = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;
/** Keys of a Chart's spec; anything else in there is text. */
const NO_TEXT = new Set(["forceUpgrade", "order", "repository", "insecure", "configFrom"]);

const typeOf = (value: unknown): string =>
  typeof value === "number" ? (Number.isInteger(value) ? "integer" : "number") : typeof value;

function wrongTypes(value: Readonly<Record<string, unknown>>, path: string): readonly string[] {
  return Object.entries(value).flatMap(([key, each]) => {
    const at = `${path}.${key}`;
    if (key === "repository" && isRecord(each)) return wrongTypes(each, at);
    if (NO_TEXT.has(key) || each === null || each === undefined || typeof each === "string") return [];
    const type = JSON.stringify(typeOf(each));
    return [`${at}: Invalid value: ${type}: ${at} in body must be of type string: ${type}`];
  });
}

export function refusedBy(object: KubeObject): string | undefined {
  const { name } = object.metadata;
  const [group] = object.apiVersion.split("/");
  const problems: string[] = [];
  if (!NAME.test(name) && group !== "rbac.authorization.k8s.io")
    problems.push(
      `metadata.name: Invalid value: ${JSON.stringify(name)}: a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character`,
    );
  const { spec } = object;
  if (group === "helm.k0sproject.io" && isRecord(spec)) problems.push(...wrongTypes(spec, "spec"));
  if (problems.length === 0) return undefined;
  const kind = object.apiVersion.includes("/") ? `${object.kind}.${group}` : object.kind;
  return `${kind} ${JSON.stringify(name)} is invalid: ${problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`}`;
}
