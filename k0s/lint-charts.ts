/**
 * Lints Helm charts and repositories. k0s pastes their fields verbatim into an object that is then parsed as YAML 1.1.
 * A value that does not parse as a string there silently stops every add-on in the cluster.
 */
import type { Document } from "../config/document.ts";
import { formatDocumentPath, getValueAtPath } from "../config/path.ts";
import { isStringInYaml11 } from "../config/yaml11.ts";
import type { Finding } from "../lib/core/finding.ts";
import { isMap, valueAt } from "./merge.ts";

const CHARTS = ["spec", "extensions", "helm", "charts"];
const REPOSITORIES = ["spec", "extensions", "helm", "repositories"];

/** Matches a full version as a chart declares it. Only such a version pins what gets installed. */
const EXACT_VERSION = /^v?\d+\.\d+\.\d+(?:-[\dA-Za-z.-]+)?(?:\+[\dA-Za-z.-]+)?$/;

/** Returns the string that k0s's YAML parser reads from a pasted value, or undefined if it would not be a string. */
function parsePastedString(pasted: string): string | undefined {
  const [quoted] = /^"(?:[^"\\]|\\.)*"$/.exec(pasted) ?? [];
  if (quoted !== undefined) {
    try {
      return String(JSON.parse(quoted));
    } catch {
      return undefined;
    }
  }
  if (/^'(?:[^']|'')*'$/.test(pasted)) return pasted.slice(1, -1).replaceAll("''", "'");
  const isSyntax = /^[-?:]?(?:\s|$)|^[,[\]{}#&*!|>'"%@`]|:(?:\s|$)|\s#/.test(pasted);
  return isSyntax || !isStringInYaml11(pasted) ? undefined : pasted;
}

/** A blank version or `~` counts as unset. Values that are not strings are reported by the schema check. */
const isVersionUnset = (version: unknown): boolean =>
  version === undefined || version === null || version === "" || version === "~";

/**
 * Warns about chart fields that k0s would misread and about inexact versions. If `patch` has charts, they replace the
 * add-ons and the findings point into the patch.
 */
export function lintHelmCharts(config: unknown, patch: unknown): readonly Finding[] {
  const charts = valueAt(config, CHARTS);
  const isPatched = getValueAtPath(patch, CHARTS) !== undefined;
  const findings: Finding[] = [];
  for (const [index, chart] of (Array.isArray(charts) ? charts : []).entries()) {
    if (!isMap(chart)) continue;
    const start = isPatched ? ["k0s", "patch", ...CHARTS, index] : ["addons", index];
    const warn = (key: string, found: Pick<Finding, "code" | "message" | "hint">): void =>
      void findings.push({ severity: "warning", path: formatDocumentPath([...start, key]), ...found });
    for (const key of ["name", "chartname", "namespace", "version"]) {
      const value = chart[key];
      if (
        typeof value !== "string" ||
        (key === "version" && isVersionUnset(value)) ||
        parsePastedString(value) !== undefined
      )
        continue;
      const shown = JSON.stringify(value);
      const message = `k0s does not parse ${shown} as a string, which stops it from installing, upgrading or removing any add-on`;
      const hint =
        key === "version" || key === "chartname"
          ? `use nested quotes: '${shown}'`
          : "choose a name that YAML reads as a string, for example by adding a letter";
      warn(key, { code: "chart-not-text", message, hint });
    }
    const version = chart["version"];
    const read = typeof version === "string" && !isVersionUnset(version) ? parsePastedString(version) : undefined;
    if (isVersionUnset(version) || (read !== undefined && !EXACT_VERSION.test(read))) {
      const what = read === undefined ? "no version" : `no exact version (${read})`;
      const message = `${what}: each time k0s starts, it upgrades ${String(chart["name"])} to the newest matching version`;
      const hint = "set the chart's full version, e.g. 1.2.3";
      warn("version", { code: "chart-version", message, hint });
    }
  }
  return findings;
}

/**
 * Warns about repository fields that k0s would misread. The findings never quote a value, because it may be a password.
 */
export function lintHelmRepositories(config: unknown, { addons, k0s }: Document): readonly Finding[] {
  const repositories = valueAt(config, REPOSITORIES);
  const isPatched = getValueAtPath(k0s.patch, REPOSITORIES) !== undefined;
  const findings: Finding[] = [];
  for (const [index, repository] of (Array.isArray(repositories) ? repositories : []).entries()) {
    if (!isMap(repository)) continue;
    const addon = addons.findIndex((each) => each.repository?.name === repository["name"]);
    const start = isPatched ? ["k0s", "patch", ...REPOSITORIES, index] : ["addons", addon, "repository"];
    for (const key of ["url", "username", "password", "caFile", "certFile", "keyfile"]) {
      const value = repository[key];
      if (typeof value !== "string" || value === "" || parsePastedString(value) !== undefined) continue;
      findings.push({
        severity: "warning",
        code: "chart-not-text",
        path: formatDocumentPath([...start, key]),
        message: `k0s does not parse this ${key} as a plain string, which can block every add-on in the cluster`,
        hint: key === "url" ? "use a URL with no spaces and no trailing colon" : "use nested quotes: '\"…\"'",
      });
    }
  }
  return findings;
}
