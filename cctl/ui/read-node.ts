/** Reads one node's data for the `cctl ui` page. */
import type { ApiPath, ResponseAt } from "../../api/requests.ts";
import type {
  ConfigStatusAnswer,
  DisksAnswer,
  EventsLine,
  LogLine,
  OperationsAnswer,
  ServicesAnswer,
} from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { KERNEL_LOG_SOURCE } from "../../api/activity.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readResumableStream } from "../client/read-stream.ts";
import type { UiLogFeedLine, LogFeedRequest, PageSection, NodeViewName } from "./model.ts";
import { feedLineForConnectionChange, feedLineFromEvent, feedLineFromLog } from "./views/feed.ts";
import { uiStyledLine } from "./views/lines.ts";
import type { CachedNodeStatus } from "./views/snapshot.ts";
import { buildInterfaceSections, buildNetworkTabSections } from "./views/network.ts";
import {
  buildConfigurationTabSections,
  buildDiskTabSections,
  buildOperationTabSections,
  buildStatusTabSections,
  buildStorageTabSections,
} from "./views/sections.ts";
import { buildVolumeTabSections } from "./views/volumes.ts";

/** The context of a web UI request that targets one node: the node's client and its cached status. */
export interface UiNodeRequestContext {
  readonly context: CctlContext;
  readonly client: NodeClient;
  readonly seen: CachedNodeStatus;
  /** All nodes in the web UI, including this one. */
  readonly all: readonly CachedNodeStatus[];
}

async function fetchAndMap<Path extends ApiPath<"GET">, T>(
  client: NodeClient,
  path: Path,
  map: (response: ResponseAt<"GET", Path>) => T,
): Promise<Result<T, AppError>> {
  const response = await client.get(path);
  return response.ok ? ok(map(response.value.json)) : response;
}

/**
 * Builds the sections of a node's tab. The node is queried only for data that its cached status lacks, and, except for
 * its disks, not at all while it has no status.
 */
export async function fetchNodeTabSections(
  { context, client, seen, all }: UiNodeRequestContext,
  view: NodeViewName,
): Promise<Result<readonly PageSection[], AppError>> {
  if (view === "disks")
    return fetchAndMap(client, "/v1/disks", ({ disks }: DisksAnswer) => buildDiskTabSections(disks));
  const status = seen.lastPoll?.status;
  if (status?.ok !== true)
    return ok([{ title: "No status", note: uiStyledLine("The node has not reported a status.", "quiet") }]);
  switch (view) {
    case "status":
      return ok(buildStatusTabSections(status.value, seen.selector));
    case "storage":
      return ok(buildStorageTabSections(status.value));
    case "network": {
      const network = await fetchAndMap(client, "/v1/network?check=true", (answer) => answer);
      return ok([...buildInterfaceSections(network), ...buildNetworkTabSections(status.value, all)]);
    }
    case "configuration":
      if (status.value.config.state === "in-sync")
        return ok(buildConfigurationTabSections({ state: "in-sync", reasons: [] }));
      return fetchAndMap(client, "/v1/config/status", (response: ConfigStatusAnswer) =>
        buildConfigurationTabSections(response),
      );
    case "volumes": {
      const response = await client.get("/v1/volume-backup");
      if (!response.ok) return response;
      return ok(buildVolumeTabSections(response.value.json, seen.selector, context.clock.nowMs()));
    }
    case "operations":
      return fetchAndMap(client, "/v1/operations", ({ operations }: OperationsAnswer) =>
        buildOperationTabSections(operations),
      );
  }
}

export const readLogUnitNames = ({ client }: UiNodeRequestContext): Promise<Result<readonly string[], AppError>> =>
  fetchAndMap(client, "/v1/services", ({ services }: ServicesAnswer) => [
    ...services.map(({ unit }) => escapeControlChars(unit)),
    KERNEL_LOG_SOURCE,
  ]);

export const fetchNodeDocument = (
  { client }: UiNodeRequestContext,
  which: "running" | "previous",
): Promise<Result<string, AppError>> =>
  fetchAndMap(client, which === "running" ? "/v1/config" : "/v1/config/previous", ({ document }) => document);

/** Streams a node's logs or events until the browser disconnects, across node restarts. */
export function streamNodeLogsOrEvents(
  { context: { clock, io }, client }: UiNodeRequestContext,
  { of, unit }: LogFeedRequest,
  onLine: (line: UiLogFeedLine) => void,
): Promise<Result<void, AppError>> {
  return readResumableStream(
    { client, clock, signal: io.signal },
    {
      path: `/v1/${of}`,
      query: of === "logs" && unit !== "" ? { unit } : {},
      isFollowing: true,
      onLine: (text) =>
        onLine(
          of === "logs"
            ? feedLineFromLog(JSON.parse(text) as LogLine)
            : feedLineFromEvent(JSON.parse(text) as EventsLine),
        ),
      onContact: (lost) => onLine(feedLineForConnectionChange(lost, clock.nowMs())),
    },
  );
}
