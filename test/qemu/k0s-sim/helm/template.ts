/**
 * Renders an add-on's Chart object as k0s does: the fields are inserted unquoted into a template, which is then parsed
 * as YAML 1.1. A string in k0s.yaml can therefore become a number, a boolean or null.
 */
import { parseDocument, type Tags } from "yaml";
import type { SimChartConfig, SimHelmRepository } from "../config.ts";
import type { SimKubeObject } from "../resources.ts";

export const HELM_UNINSTALL_FINALIZER = "helm.k0sproject.io/uninstall-helm-release";

export type ChartRenderResult =
  { readonly isRead: true; readonly object: SimKubeObject } | { readonly isRead: false; readonly problem: string };

const line = (name: string, value: string | boolean | undefined): string =>
  value === undefined || value === "" ? "" : `    ${name}: ${value}\n`;

function repositoryText(repository: SimHelmRepository | undefined): string {
  if (repository === undefined) return "";
  const { url, username, password, caFile, certFile, keyfile, insecure } = repository;
  const credentials = line("username", username) + line("password", password);
  const files = line("caFile", caFile) + line("certFile", certFile) + line("keyFile", keyfile);
  return `  repository:\n${line("url", url)}${credentials}${files}${line("insecure", insecure)}`;
}

function chartText(chart: SimChartConfig, repository: SimHelmRepository | undefined): string {
  const values = `\n${chart.values ?? ""}`.replaceAll("\n", "\n    ");
  const force = chart.forceUpgrade === undefined ? "" : `  forceUpgrade: ${chart.forceUpgrade}\n`;
  return `
---
apiVersion: helm.k0sproject.io/v1beta1
kind: Chart
metadata:
  name: k0s-addon-chart-${chart.name}
  namespace: kube-system
  finalizers:
    - ${HELM_UNINSTALL_FINALIZER}
spec:
  chartName: ${chart.chartname}
  releaseName: ${chart.name}
  timeout: ${chart.timeout ?? "0s"}
  values: |
${values}
  version: ${chart.version ?? ""}
  namespace: ${chart.namespace}
${force}${repositoryText(repository)}`;
}

/** Keeps dates as strings, as the Go YAML library does. */
const customTags = (tags: Tags): Tags =>
  tags.filter((tag) => typeof tag === "string" || tag.tag !== "tag:yaml.org,2002:timestamp");

/** Formats a YAML error with the Go library's message where it is known. */
function formatYamlError(text: string, at: number, message: string): string {
  const row = text.slice(0, at).split("\n").length;
  const value = (text.split("\n")[row - 1] ?? "").replace(/^[^:]*: */, "");
  if (/^[>|]/.test(value)) return `line ${row}: did not find expected comment or line break`;
  if (/^[*&]/.test(value)) return `line ${row}: did not find expected alphabetic or numeric character`;
  return `line ${row}: ${message.split("\n")[0] ?? ""}`;
}

export function renderSimChartObject(chart: SimChartConfig, repository?: SimHelmRepository): ChartRenderResult {
  const text = chartText(chart, repository);
  const document = parseDocument(text, { version: "1.1", customTags });
  const error = document.errors[0];
  if (error !== undefined) {
    const problem = formatYamlError(text, error.pos[0], error.message);
    return { isRead: false, problem: `error converting YAML to JSON: yaml: ${problem}` };
  }
  return { isRead: true, object: document.toJS() as SimKubeObject };
}
