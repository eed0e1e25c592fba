/** What the page reads of one node. */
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

/** A node of the page, and the way to it. */
export interface Visit {
  readonly context: Context;
  readonly client: Client;
  readonly seen: Seen;
  /** With the other nodes of the page. */
  readonly all: readonly Seen[];
}

async function read<Answer, T>(client: Client, path: string, to: (answer: Answer) => T): Promise<Result<T, AppError>> {
  const answer = await client.get(path);
  return answer.ok ? ok(to(answer.value.json as Answer)) : answer;
}

/** The node is asked only for what its last status does not hold, and not at all while it gives none. */
export async function readView(
  { client, seen, all }: Visit,
  view: View,
): Promise<Result<readonly Section[], AppError>> {
  if (view === "disks") return read(client, "/v1/disks", ({ disks }: DisksAnswer) => diskSections(disks));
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
      return read(client, "/v1/config/status", (answer: ConfigStatusAnswer) => configurationSections(answer));
    case "operations":
      return read(client, "/v1/operations", ({ operations }: OperationsAnswer) => operationSections(operations));
  }
}

export const readUnits = ({ client }: Visit): Promise<Result<readonly string[], AppError>> =>
  read(client, "/v1/services", ({ services }: ServicesAnswer) => [
    ...services.map(({ unit }) => printable(unit)),
    KERNEL,
  ]);

export const readDocumentOf = ({ client }: Visit, which: "running" | "previous"): Promise<Result<string, AppError>> =>
  read(client, which === "running" ? "/v1/config" : "/v1/config/previous", ({ document }: ConfigAnswer) => document);

/** Until the page goes away, over restarts of the node. */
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
