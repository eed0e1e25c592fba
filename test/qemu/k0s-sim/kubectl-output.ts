/** Formats objects as kubectl prints them. */
import { renderSortedYaml } from "./config.ts";
import { valueAtPath, listAtPath, stringAtPath } from "./config-values.ts";
import type { ParsedPflags } from "./flags.ts";
import type { SimKubeObject, KubeResourceType } from "./resources.ts";

/** Formats objects as a table, JSON, YAML, names or a JSONPath result, according to `--output`. */
export function formatKubectlOutput(
  parsed: ParsedPflags,
  resource: KubeResourceType,
  items: readonly SimKubeObject[],
  isSingleObject: boolean,
): string {
  const output = parsed.text("output");
  const value = isSingleObject
    ? items[0]
    : { apiVersion: "v1", kind: "List", metadata: { resourceVersion: "" }, items };
  if (value === undefined) return "";
  if (output === "json") return `${JSON.stringify(value, null, 4)}\n`;
  if (output === "yaml") return renderSortedYaml(value);
  if (output === "name")
    return items.map((item) => `${formatKubectlTypeName(resource)}/${item.metadata.name}\n`).join("");
  if (output.startsWith("jsonpath=")) return renderJsonPathTemplate(value, output.slice("jsonpath=".length));
  if (items.length === 0) return "";
  const isNode = resource.kind === "Node";
  const hasNamespace = resource.isNamespaced && parsed.isSet("all-namespaces");
  const head = [
    ...(hasNamespace ? ["NAMESPACE"] : []),
    "NAME",
    ...(isNode ? ["STATUS", "ROLES"] : []),
    "AGE",
    ...(isNode ? ["VERSION"] : []),
  ];
  const rows = items.map((item) => [
    ...(hasNamespace ? [item.metadata.namespace ?? ""] : []),
    item.metadata.name,
    ...(isNode ? [readiness(item), rolesOf(item)] : []),
    ageOf(item),
    ...(isNode ? [stringAtPath(item, "status", "nodeInfo", "kubeletVersion")] : []),
  ]);
  const widths = head.map(
    (cell, index) => Math.max(...[head, ...rows].map((row) => row[index]?.length ?? 0), cell.length) + 3,
  );
  return [head, ...rows]
    .map(
      (row) =>
        `${row
          .map((cell, index) => cell.padEnd(widths[index] ?? 0))
          .join("")
          .trimEnd()}\n`,
    )
    .join("");
}

export const formatKubectlTypeName = (resource: KubeResourceType): string =>
  `${resource.kind.toLowerCase()}${resource.group === "" ? "" : `.${resource.group}`}`;

const readiness = (node: SimKubeObject): string => {
  const ready = listAtPath(node, "status", "conditions").find((each) => stringAtPath(each, "type") === "Ready");
  const word = stringAtPath(ready, "status") === "True" ? "Ready" : "NotReady";
  return valueAtPath(node, "spec", "unschedulable") === true ? `${word},SchedulingDisabled` : word;
};

const rolesOf = (node: SimKubeObject): string =>
  Object.keys(node.metadata.labels ?? {})
    .filter((key) => key.startsWith("node-role.kubernetes.io/"))
    .map((key) => key.split("/")[1])
    .join(",") || "<none>";

function ageOf(object: SimKubeObject): string {
  const seconds = Math.max(0, Math.round((Date.now() - Date.parse(object.metadata.creationTimestamp ?? "")) / 1000));
  if (seconds < 120) return `${seconds}s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)}m` : `${Math.floor(seconds / 3600)}h`;
}

/**
 * Renders a template with simple paths such as `{.items[*].metadata.name}` or `{.status.error}`. Text around them is
 * kept.
 */
export function renderJsonPathTemplate(value: unknown, template: string): string {
  const [, before, path = "", body = "", after = ""] =
    /^([\s\S]*?)\{range ([^}]*)\}([\s\S]*?)\{end\}([\s\S]*)$/.exec(template) ?? [];
  if (before !== undefined) {
    const each = selectJsonPath(value, path).map((item) => renderJsonPathTemplate(item, body));
    return `${renderJsonPathTemplate(value, before)}${each.join("")}${renderJsonPathTemplate(value, after)}`;
  }
  return template.replaceAll(/\{([^}]*)\}/g, (_whole, expression: string) =>
    expression.startsWith('"')
      ? String(JSON.parse(expression))
      : selectJsonPath(value, expression)
          .map((each) => (typeof each === "string" ? each : JSON.stringify(each)))
          .join(" "),
  );
}

/** Returns the values at a path such as `.items[*].metadata.name`. */
function selectJsonPath(value: unknown, path: string): readonly unknown[] {
  let all: unknown[] = [value];
  for (const [, name, index] of path.matchAll(/\.((?:\\.|[^.[\]])+)|\[([^\]]+)\]/g)) {
    const key = (name ?? index ?? "").replaceAll("\\.", ".").replaceAll(/^['"]|['"]$/g, "");
    all = all.flatMap((each): unknown[] => {
      if (key === "*") return Array.isArray(each) ? each : [];
      if (Array.isArray(each)) return [each.at(Number(key))];
      return [valueAtPath(each, key)];
    });
  }
  return all.filter((each) => each !== undefined && each !== null);
}
