/**
 * Downloads charts from a repository that a test serves: first the index, then the archive, which is not unpacked. Any
 * other repository is assumed to have every chart and is never contacted. The error messages are the simulator's own.
 */
import { parse } from "yaml";

/** Matches the URL of a test's server: on loopback, or on the host as a QEMU guest sees it. */
const TEST_SERVER_URL = /^http:\/\/(?:127\.0\.0\.1|10\.0\.2\.2):\d+(?:\/|$)/;
const TIMEOUT_MS = 60_000;

export type ChartDownloadState =
  { readonly is: "running" | "done" } | { readonly is: "failed"; readonly error: string };

export interface ChartDownloadRequest {
  readonly release: string;
  readonly url: string;
  readonly chart: string;
  readonly version: string;
}

/**
 * A function to poll: the first call starts a download, a later call returns its result, and the next call starts it
 * again.
 */
export type ChartDownloader = (request: ChartDownloadRequest) => ChartDownloadState;

interface Index {
  readonly entries?: Readonly<
    Record<string, readonly { readonly version: string; readonly urls: readonly string[] }[]>
  >;
}

async function get(url: URL): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${url.href} answers ${response.status}`);
  return await response.text();
}

async function download({ url, chart, version }: ChartDownloadRequest): Promise<void> {
  const base = url.replace(/\/?$/, "/");
  const index = parse(await get(new URL("index.yaml", base))) as Index | null;
  const archive = index?.entries?.[chart]?.find((entry) => entry.version === version)?.urls[0];
  if (archive === undefined) throw new Error("its index has no such entry");
  await get(new URL(archive, base));
}

export function createChartDownloader(): ChartDownloader {
  const downloads = new Map<string, ChartDownloadState>();
  return (request) => {
    if (!TEST_SERVER_URL.test(request.url)) return { is: "done" };
    const key = JSON.stringify(request);
    const known = downloads.get(key);
    if (known !== undefined) {
      if (known.is !== "running") downloads.delete(key);
      return known;
    }
    downloads.set(key, { is: "running" });
    download(request).then(
      () => downloads.set(key, { is: "done" }),
      (thrown: unknown) => {
        const why = thrown instanceof Error ? thrown.message : String(thrown);
        const error = `k0s-sim: no chart ${request.chart} ${request.version} from ${request.url}: ${why}`;
        downloads.set(key, { is: "failed", error });
      },
    );
    return { is: "running" };
  };
}
