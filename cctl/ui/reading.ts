/** Reads one node's data for the `cctl ui` page. */
import type {
  ConfigAnswer,
  ConfigStatusAnswer,
  DisksAnswer,
  EventsLine,
  LogLine,
  OperationsAnswer,
  ServicesAnswer,
} from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { KERNEL } from "../../supervisor/logs/parse.ts";
import type { Client } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { readStream } from "../client/read-stream.ts";
import type { FeedLine, FeedWish, Section, View } from "./model.ts";
import { contactLine, ofEvent, ofLog } from "./views/feed.ts";
import { line } from "./views/lines.ts";
import type { Seen } from "./views/look.ts";
import { networkSections } from "./views/network.ts";
import {
  configurationSections,
  diskSections,
  operationSections,
  statusSections,
  storageSections,
} from "./views/sections.ts";

/** The context of a page call that targets one node: its client and its cached status. */
export interface Visit {
  readonly context: Context;
  readonly client: Client;
  readonly seen: Seen;
  /** All nodes on the page, including this one. */
  readonly all: readonly Seen[];
}

async function fetchAndMap<Answer, T>(
  client: Client,
  path: string,
  map: (response: Answer) => T,
): Promise<Result<T, AppError>> {
  const response = await client.get(path);
  return response.ok ? ok(map(response.value.json as Answer)) : response;
}

/**
 * Builds the sections of a node's tab. The node is queried only for data that its cached status lacks, and, except for
 * its disks, not at all while it has no status.
 */
export async function readView(
  { client, seen, all }: Visit,
  view: View,
): Promise<Result<readonly Section[], AppError>> {
  if (view === "disks") return fetchAndMap(client, "/v1/disks", ({ disks }: DisksAnswer) => diskSections(disks));
  const status = seen.look?.status;
  if (status?.ok !== true) return ok([{ title: "No status", note: line("The node has given none.", "quiet") }]);
  switch (view) {
    case "status":
      return ok(statusSections(status.value, seen.name));
    case "storage":
      return ok(storageSections(status.value));
    case "network":
      return ok(networkSections(status.value, all));
    case "configuration":
      if (status.value.config.state === "in-sync") return ok(configurationSections({ state: "in-sync", reasons: [] }));
      return fetchAndMap(client, "/v1/config/status", (response: ConfigStatusAnswer) =>
        configurationSections(response),
      );
    case "operations":
      return fetchAndMap(client, "/v1/operations", ({ operations }: OperationsAnswer) => operationSections(operations));
  }
}

export const readUnits = ({ client }: Visit): Promise<Result<readonly string[], AppError>> =>
  fetchAndMap(client, "/v1/services", ({ services }: ServicesAnswer) => [
    ...services.map(({ unit }) => printable(unit)),
    KERNEL,
  ]);

export const readDocumentOf = ({ client }: Visit, which: "running" | "previous"): Promise<Result<string, AppError>> =>
  fetchAndMap(
    client,
    which === "running" ? "/v1/config" : "/v1/config/previous",
    ({ document }: ConfigAnswer) => document,
  );

/** Streams a node's logs or events until the page disconnects, across node restarts. */
export function followFeed(
  { context: { clock, io }, client }: Visit,
  { of, unit }: FeedWish,
  onLine: (line: FeedLine) => void,
): Promise<Result<void, AppError>> {
  return readStream(
    { client, clock, signal: io.signal },
    {
      path: `/v1/${of}`,
      query: of === "logs" && unit !== "" ? { unit } : {},
      isFollowing: true,
      onLine: (text) =>
        onLine(of === "logs" ? ofLog(JSON.parse(text) as LogLine) : ofEvent(JSON.parse(text) as EventsLine)),
      onContact: (lost) => onLine(contactLine(lost, clock.nowMs())),
    },
  );
}
