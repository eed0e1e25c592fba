/** Reads a chart archive, and finds the faults for which Helm refuses it on every cluster. */
import { posix } from "node:path";
import { createGunzip } from "node:zlib";
import { parseForeignYamlFile } from "../config/yaml/foreign-yaml.ts";
import { quoteUserText } from "../config/messages/codes.ts";
import { getValueAtPath } from "../config/path.ts";
import { collectStream, pipeThroughZlib, streamFromChunks } from "../lib/archive/stream.ts";
import { readTar } from "../lib/archive/tar-stream.ts";
import { TAR_TYPE_FILE } from "../lib/archive/tar.ts";
import { type Result, err, ok } from "../lib/core/result.ts";

export interface ChartMetadata {
  readonly version: string;
  readonly kubeVersion: string | undefined;
}

export interface ChartFault {
  /** The rest of a sentence whose subject is the file. */
  readonly reason: string;
  readonly hint: string;
}

interface ChartContents {
  /** Chart.yaml, and the requirements.yaml in which older charts list their dependencies. */
  readonly metadataFiles: ReadonlyMap<string, Uint8Array>;
  /** The names of the archives and directories in charts/. */
  readonly subcharts: ReadonlySet<string>;
}

/** Helm's limits for an unpacked chart. */
const MAX_FILE_BYTES = 5 * 2 ** 20;
const MAX_TOTAL_BYTES = 100 * 2 ** 20;

const INCOMPLETE = "is not a complete Helm chart";

const refuse = (reason: string, hint = "create it with `helm pull` or `helm package`"): Result<never, ChartFault> =>
  err({ reason, hint });

const refuseMetadata = (problem: string): Result<never, ChartFault> =>
  refuse(`has an invalid Chart.yaml: ${problem}`, "correct it, and run `helm package` again");

export async function inspectChart(bytes: Uint8Array): Promise<Result<ChartMetadata, ChartFault>> {
  const contents = await readContents(bytes).catch(() => refuse(INCOMPLETE));
  if (!contents.ok) return contents;
  const { metadataFiles, subcharts } = contents.value;
  const chart = parseMetadata(metadataFiles.get("Chart.yaml"));
  if (!chart.ok) return refuseMetadata(chart.error);
  const [name = "", version = "", kubeVersion, type = ""] = ["name", "version", "kubeVersion", "type"]
    .map((key) => getValueAtPath(chart.value, [key]))
    .map((value) => (typeof value === "string" ? value : undefined));
  if (!/^[\w.+-]+$/.test(version)) return refuse(INCOMPLETE);
  if (type === "library")
    return refuse("is a library chart, which Helm cannot install", "use an application chart that depends on it");
  if (type !== "" && type !== "application")
    return refuseMetadata(`type must be application, got ${quoteUserText(type)}`);
  if (name === "") return refuseMetadata("name is missing");
  if (/^\.\.?$|\//.test(name)) return refuseMetadata(`name must not be a path, got ${quoteUserText(name)}`);
  const dependencies = [parseMetadata(metadataFiles.get("requirements.yaml")), chart]
    .map((file) => (file.ok ? getValueAtPath(file.value, ["dependencies"]) : undefined))
    .find((listed) => listed !== undefined);
  const missing = findMissingDependency(dependencies, subcharts);
  if (missing !== undefined)
    return refuse(
      `lacks its dependency ${quoteUserText(missing)}`,
      "create it with `helm package --dependency-update`",
    );
  return ok({ version, kubeVersion });
}

const parseMetadata = (bytes: Uint8Array | undefined): Result<unknown, string> =>
  parseForeignYamlFile(bytes, { ignoresLaterDocuments: true });

/** Throws if the archive is damaged. */
async function readContents(bytes: Uint8Array): Promise<Result<ChartContents, ChartFault>> {
  const metadataFiles = new Map<string, Uint8Array>();
  const subcharts = new Set<string>();
  const entries = readTar(pipeThroughZlib(streamFromChunks(bytes), createGunzip()));
  for await (const { name, type, offset, sizeBytes, content } of entries) {
    if (sizeBytes > MAX_FILE_BYTES || offset + sizeBytes > MAX_TOTAL_BYTES) {
      return refuse(
        `is too large for Helm at ${quoteUserText(name)}: a file may have 5 MiB, and all files 100 MiB`,
        "list large files in .helmignore, and run `helm package` again",
      );
    }
    if (type !== TAR_TYPE_FILE) continue;
    if (/^\._[^/]*$|^[^/]+\/templates\/(?:.*\/)?\._[^/]*(?<!NOTES\.txt)$/.test(name))
      return refuse(`contains ${quoteUserText(name)}, which tar on macOS adds and Helm refuses`);
    const path = posix.join(...name.split(/[/\\]/).slice(1));
    if (path === ".") return refuse(`contains ${quoteUserText(name)} outside the chart's directory`);
    if (path === "Chart.yaml" || path === "requirements.yaml") metadataFiles.set(path, await collectStream(content));
    const [, subchart] = /^charts\/([^._/][^/]*)(?:\.tgz|\/Chart\.yaml)$/.exec(path) ?? [];
    if (subchart !== undefined) subcharts.add(subchart);
  }
  return ok({ metadataFiles, subcharts });
}

/** Helm goes by the name inside each subchart, so file names count only when there are too few subcharts anyway. */
function findMissingDependency(dependencies: unknown, subcharts: ReadonlySet<string>): string | undefined {
  const listed = [dependencies].flat().map((dependency) => getValueAtPath(dependency, ["name"]));
  const names = new Set(listed.filter((name) => typeof name === "string"));
  const present = new Set([...subcharts].map((subchart) => subchart.replace(/-v?\d+\.\d.*/, "")));
  return subcharts.size < names.size ? [...names].find((name) => !present.has(name)) : undefined;
}
