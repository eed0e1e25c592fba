/**
 * Lints Helm charts and repositories. k0s pastes their fields verbatim into an object that is then parsed as YAML 1.1.
 * A value that does not parse as a string there silently stops every add-on in the cluster.
 */
import { parseOciChart } from "../config/kubernetes/chart-reference.ts";
import type { Document } from "../config/document.ts";
import { quoteUserText } from "../config/messages/codes.ts";
import { formatDocumentPath, getValueAtPath } from "../config/path.ts";
import { isStringInYaml11 } from "../config/yaml/yaml11.ts";
import type { Finding } from "../lib/core/finding.ts";
import { isMap } from "./merge.ts";

const CHARTS = ["spec", "extensions", "helm", "charts"];
const REPOSITORIES = ["spec", "extensions", "helm", "repositories"];

/** Matches a full version as a chart declares it. Only such a version pins what gets installed. */
const EXACT_VERSION = /^v?\d+\.\d+\.\d+(?:-[\dA-Za-z.-]+)?(?:\+[\dA-Za-z.-]+)?$/;
/** Matches what Helm takes as an OCI tag without listing the tags. */
const SINGLE_VERSION = /^v?\d+(?:\.\d+){0,2}(?:[-+][\w.+-]+)?$/;
const VERSION_OR_RANGE_START = /^[\s<>=!~^]*v?(?:[\d*]|[xX]\b)/;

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
 * Refuses chart fields that k0s would misread, and inexact versions. If `patch` has charts, they replace the
 * add-ons and the findings point into the patch.
 */
export function lintHelmCharts(config: unknown, patch: unknown): readonly Finding[] {
  const charts = getValueAtPath(config, CHARTS);
  const isPatched = getValueAtPath(patch, CHARTS) !== undefined;
  const findings: Finding[] = [];
  for (const [index, chart] of (Array.isArray(charts) ? charts : []).entries()) {
    if (!isMap(chart)) continue;
    const start = isPatched ? ["k0s", "patch", ...CHARTS, index] : ["addons", index];
    const warn = (key: string, found: Pick<Finding, "code" | "message" | "hint">): void =>
      void findings.push({ severity: "error", path: formatDocumentPath([...start, key]), ...found });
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
    if (read === undefined && !isVersionUnset(version)) continue;
    const reference = String(chart["chartname"]);
    const found =
      findRefusedVersion(reference, read) ??
      findUndeclaredRegistry(reference, read, getValueAtPath(config, REPOSITORIES)) ??
      findInexactVersion(String(chart["name"]), reference, read);
    if (found !== undefined) warn("version", { code: "chart-version", ...found });
  }
  return findings;
}

type VersionProblem = Pick<Finding, "message" | "hint">;

const FULL_VERSION_HINT = "set the chart's full version, e.g. 1.2.3";

function findRefusedVersion(reference: string, version: string | undefined): VersionProblem | undefined {
  const { tag, digest } = parseOciChart(reference) ?? {};
  if (tag !== undefined && version !== undefined && tag !== version) {
    return {
      message: `helm refuses version ${quoteUserText(version)}, because it differs from the chart's tag ${tag}`,
      hint: `remove :${tag} from the chart; the version selects the tag`,
    };
  }
  const wanted = version ?? tag;
  if (wanted === undefined || digest !== undefined || VERSION_OR_RANGE_START.test(wanted)) return undefined;
  return {
    message: `helm refuses ${quoteUserText(wanted)}, because it is neither a version nor a range`,
    hint: tag === undefined ? FULL_VERSION_HINT : `remove :${tag} from the chart, and ${FULL_VERSION_HINT}`,
  };
}

/** Helm needs a registry client to list tags or to check a digest, and k0s creates one only for a declared registry. */
function findUndeclaredRegistry(
  reference: string,
  version: string | undefined,
  repositories: unknown,
): VersionProblem | undefined {
  const oci = parseOciChart(reference);
  if (oci === undefined) return undefined;
  const wanted = version ?? oci.tag;
  const needsLookup = oci.digest === undefined ? !SINGLE_VERSION.test(wanted ?? "") : wanted !== undefined;
  const url = `oci://${oci.host}`;
  const isDeclared = [repositories]
    .flat()
    .some((each) => [url, `${url}/`].includes(String(getValueAtPath(each, ["url"]))));
  if (!needsLookup || isDeclared) return undefined;
  return {
    message: `k0s will never install or upgrade this add-on: it fails to look up a chart's ${oci.digest === undefined ? "versions" : "digest"} in a registry that is not declared as a repository`,
    hint: oci.digest === undefined ? FULL_VERSION_HINT : `add repository: { name: NAME, url: ${url} } to the add-on`,
  };
}

function findInexactVersion(name: string, reference: string, version: string | undefined): VersionProblem | undefined {
  if (EXACT_VERSION.test(version ?? "")) return undefined;
  const { tag, digest } = parseOciChart(reference) ?? {};
  const what = version === undefined ? "no version" : `no exact version (${version})`;
  const target = (tag ?? digest) === undefined ? "the newest matching version" : "the same chart again";
  return {
    message: `${what}: k0s may upgrade ${name} to ${target} whenever it starts`,
    hint: EXACT_VERSION.test(tag ?? "")
      ? `set version: ${tag}`
      : `${FULL_VERSION_HINT}; if the add-on is installed, \`cctl status NODE\` shows its version`,
  };
}

/**
 * Refuses repository fields that k0s would misread. The findings never quote a value, because it may be a password.
 */
export function lintHelmRepositories(config: unknown, { addons, k0s }: Document): readonly Finding[] {
  const repositories = getValueAtPath(config, REPOSITORIES);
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
        severity: "error",
        code: "chart-not-text",
        path: formatDocumentPath([...start, key]),
        message: `k0s does not parse this ${key} as a plain string, which can block every add-on in the cluster`,
        hint: key === "url" ? "use a URL with no spaces and no trailing colon" : "use nested quotes: '\"…\"'",
      });
    }
  }
  return findings;
}
