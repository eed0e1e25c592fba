/** Reads the chart files that a document names, and checks them against it. */
import { join } from "node:path";
import { createGunzip } from "node:zlib";
import { parse } from "yaml";
import { type ChartFileRef, MAX_CHART_FILES_BYTES, encodeChartFile } from "../config/chart-files.ts";
import { MISSING_CHART_FILE_HINT } from "../config/messages/addons.ts";
import { getValueAtPath } from "../config/path.ts";
import { collectStream, pipeThroughZlib, streamFromChunks } from "../lib/archive/stream.ts";
import { readTar } from "../lib/archive/tar-stream.ts";
import type { Files } from "../lib/core/ports.ts";
import { type Result, err, ok } from "../lib/core/result.ts";
import { sha256Of } from "../lib/core/sha256.ts";

export interface LocalChartFile extends ChartFileRef {
  /** The content in base64. Absent if this computer lacks the file, which matters only if the node lacks it too. */
  readonly text?: string;
}

const MAX_CHART_YAML_BYTES = 1024 * 1024;

export interface ChartFileFailure {
  readonly chart: ChartFileRef;
  readonly reason: string;
  readonly hint: string;
}

const refuse = (chart: ChartFileRef, reason: string, hint: string): Result<never, ChartFileFailure> =>
  err({ chart, reason, hint });

/** `directory` is the document's. A document from standard input has none, and uses the working directory. */
export async function readChartFiles(
  files: Pick<Files, "read">,
  charts: readonly ChartFileRef[],
  directory = ".",
): Promise<Result<readonly LocalChartFile[], ChartFileFailure>> {
  const found: LocalChartFile[] = [];
  let freeBytes = MAX_CHART_FILES_BYTES;
  for (const chart of charts) {
    const read = await files.read(join(directory, chart.path), { maxBytes: MAX_CHART_FILES_BYTES });
    if (read.ok && !found.some(({ name }) => name === chart.name)) freeBytes -= read.value.length;
    if (read.ok ? freeBytes < 0 : read.error.code === "EFBIG") {
      const reason = `with ${chart.path}, the chart files exceed ${MAX_CHART_FILES_BYTES / 2 ** 20} MiB`;
      return refuse(chart, reason, "install the largest chart from a repository");
    }
    if (read.ok) {
      const checked = await checkChartFile(chart, read.value);
      if (!checked.ok) return checked;
      found.push({ ...chart, text: encodeChartFile(read.value)[1] });
    } else if (read.error.code === "ENOENT") found.push(chart);
    else return refuse(chart, `failed to read ${chart.path} (${read.error.code})`, MISSING_CHART_FILE_HINT);
  }
  return ok(found);
}

async function checkChartFile(chart: ChartFileRef, bytes: Uint8Array): Promise<Result<void, ChartFileFailure>> {
  const version = await readChartVersion(bytes);
  if (version === undefined)
    return refuse(chart, `${chart.path} is not a complete Helm chart`, "create it with `helm pull` or `helm package`");
  const actual = { version, sha256: sha256Of(bytes) };
  const differing = (["version", "sha256"] as const).filter((key) => actual[key] !== chart[key]);
  if (differing.length === 0) return ok(undefined);
  return refuse(
    chart,
    `${chart.path} does not match the add-on's ${differing.join(" and ")}`,
    `to install this file, set ${differing.map((key) => `${key}: ${actual[key]}`).join(" and ")}`,
  );
}

/** Returns the version in the archive's Chart.yaml, or undefined if there is none or the archive is damaged. */
async function readChartVersion(bytes: Uint8Array): Promise<string | undefined> {
  let version: unknown;
  try {
    for await (const { name, sizeBytes, content } of readTar(
      pipeThroughZlib(streamFromChunks(bytes), createGunzip()),
    )) {
      if (!/^[^/]+\/Chart\.yaml$/.test(name) || sizeBytes > MAX_CHART_YAML_BYTES) continue;
      const text = (await collectStream(content)).toString();
      version = getValueAtPath(parse(text, { schema: "failsafe", logLevel: "error" }), ["version"]);
    }
  } catch {
    return undefined;
  }
  return typeof version === "string" && /^[\w.+-]+$/.test(version) ? version : undefined;
}
