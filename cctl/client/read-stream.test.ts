/** Tests the stream reader against the real API routes, over a connection that each test can drop at any line. */
import { describe, expect, test } from "bun:test";
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { createApi } from "../../supervisor/server/app.ts";
import { localAdminIdentity } from "../../supervisor/server/caller.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { fakeApi } from "../../test/support/fake-api.ts";
import { fakeJournal } from "../../test/support/fake-journal.ts";
import type { NodeClient } from "./client.ts";
import { readResumableStream, streamIdleTimeoutMs, type LogStreamRequest } from "./read-stream.ts";

const OK_RESPONSE = ok({ status: 200, headers: new Map<string, string>(), body: "", json: undefined });

/**
 * Creates a fake node whose connections drop after `dropAfterLines` lines, counting marks. `onDrop` runs after each
 * drop.
 */
async function createFlakyNode(dropAfterLines: number, onDrop: () => void = () => undefined) {
  const journal = fakeJournal();
  const api = await fakeApi({ programs: { journalctl: journal.journalctl } });
  const stop = new AbortController();
  const caller = localAdminIdentity("local");
  const stream: NodeClient["stream"] = async (path, onLine) => {
    const gone = new AbortController();
    const unread = () => Promise.reject(new Error("no body"));
    const requestContext = {
      caller,
      recheck: () => caller,
      address: "",
      connection: 1,
      readBody: unread,
      readBytes: unread,
    };
    const { body } = await createApi(api.services).fetch(new Request(`http://node${path}`), {
      ...requestContext,
      signal: () => gone.signal,
    });
    let count = 0;
    for await (const chunk of body ?? []) {
      for (const line of Buffer.from(chunk).toString().trimEnd().split("\n")) {
        onLine(line);
        if ((count += 1) < dropAfterLines && !stop.signal.aborted) continue;
        gone.abort();
        onDrop();
        return fail("unreachable", "lost");
      }
    }
    return OK_RESPONSE;
  };
  /** Reads until the stream ends or `maxLines` lines have arrived. */
  async function read(request: Omit<LogStreamRequest, "onLine">, maxLines = Infinity): Promise<readonly string[]> {
    const messages: string[] = [];
    const onLine = (line: string): void => {
      if (messages.push((JSON.parse(line) as { message: string }).message) === maxLines) stop.abort();
    };
    const reading = { client: { label: "n1", stream }, clock: api.fake.clock, signal: stop.signal };
    const result = await readResumableStream(reading, { ...request, onLine });
    expect(result.ok ? "done" : result.error.code).toBe(maxLines === Infinity ? "done" : "interrupted");
    return messages;
  }
  let count = 0;
  /** Appends the next numbered lines to both the journal and the event log. */
  const happen = (lines: number): void => {
    for (const end = count + lines; count < end; count += 1) {
      journal.write({ message: `line ${count}`, atMs: api.fake.clock.nowMs() });
      api.state.events.add({ atMs: api.fake.clock.nowMs(), kind: "k", severity: "info", message: `line ${count}` });
    }
  };
  return { ...api, journal, read, happen };
}

const numbered = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `line ${at}`);

describe.each(["/v1/logs", "/v1/events"] as const)("%s", (path) => {
  test("since returns every matching line, even across dropped connections", async () => {
    const { read, happen } = await createFlakyNode(1_700);
    happen(4_100);
    expect(await read({ path, query: { since: "1h" }, isFollowing: false })).toEqual(numbered(4_100));
  });

  test.each([2, 3, 4, 7])(
    "follows without duplicate or lost lines when the connection drops every %d lines",
    async (dropAfterLines) => {
      const { read, happen } = await createFlakyNode(dropAfterLines, () => happen(2));
      happen(3);
      expect(await read({ path, query: {}, isFollowing: true }, 20)).toEqual(numbered(20));
    },
  );

  test("a relative since does not skip lines written while the node was unreachable", async () => {
    const { read, happen, fake } = await createFlakyNode(3, () => {
      happen(1);
      fake.setNow(fake.clock.nowMs() + 60_000);
    });
    expect(await read({ path, query: { since: "5s" }, isFollowing: true }, 3)).toEqual(numbered(3));
  });

  test("sends heartbeats only when they are requested", async () => {
    const { call, happen, fake } = await createFlakyNode(Infinity);
    happen(1);
    for (const query of ["", "&heartbeat=true"]) {
      const gone = new AbortController();
      const following = call("GET", `${path}?follow=true${query}`, { signal: gone.signal });
      const untilMs = fake.clock.monotonicMs() + streamIdleTimeoutMs;
      while (fake.clock.monotonicMs() < untilMs) await Bun.sleep(1);
      gone.abort();
      const marks = (await following).text.match(/"mark"/g) ?? [];
      expect(query === "" ? marks.length === 0 : marks.length > 3).toBe(true);
    }
  });
});

test("following the current boot across a reboot includes the last lines of the old boot", async () => {
  const { read, happen, journal } = await createFlakyNode(3, () => {
    happen(1);
    journal.reboot();
    happen(1);
  });
  happen(1);
  expect(await read({ path: "/v1/logs", query: { boot: "current" }, isFollowing: true }, 3)).toEqual(numbered(3));
});

describe("unreachable or older nodes", () => {
  async function readFromScriptedNode(
    respond: (path: string, count: number) => readonly string[] | ErrorCode,
    request: Partial<LogStreamRequest>,
  ) {
    const events: string[] = [];
    let count = 0;
    const stream: NodeClient["stream"] = async (path, onLine) => {
      const lines = respond(path, (count += 1));
      if (typeof lines === "string") return fail(lines, lines);
      lines.forEach((line) => onLine(line));
      return OK_RESPONSE;
    };
    const result = await readResumableStream(
      { client: { label: "n1", stream }, clock: (await fakeApi()).fake.clock, signal: new AbortController().signal },
      {
        path: "/v1/logs",
        query: {},
        isFollowing: true,
        onLine: (line) => events.push(line),
        onContact: (lost) => events.push(lost?.code ?? "back"),
        ...request,
      },
    );
    return [...events, result.ok ? "done" : result.error.message];
  }
  const END = ['{"mark":"end","after":"@0"}'];

  test("fails at once if the node never responded, after 15 minutes if it stays down, and on a refusal", async () => {
    expect(await readFromScriptedNode(() => "unreachable", {})).toEqual(["unreachable"]);
    expect(await readFromScriptedNode((_, count) => (count === 1 ? END : "unreachable"), {})).toEqual([
      "unreachable",
      "n1 has not responded for 15 min",
    ]);
    const responses: readonly (readonly string[] | ErrorCode)[] = [
      END,
      "unreachable",
      "state",
      ['{"mark":"heartbeat","after":"@0"}'],
      "not-authorised",
    ];
    expect(await readFromScriptedNode((_, count) => responses[count - 1] ?? [], {})).toEqual([
      "unreachable",
      "back",
      "not-authorised",
    ]);
  });

  const FIRST_HEARTBEAT = '{"mark":"heartbeat"}';

  test("reports that the node is back on its first heartbeat", async () => {
    const responses: readonly (readonly string[] | ErrorCode)[] = [
      END,
      "unreachable",
      [FIRST_HEARTBEAT],
      "not-authorised",
    ];
    expect(await readFromScriptedNode((_, count) => responses[count - 1] ?? [], {})).toEqual([
      "unreachable",
      "back",
      "not-authorised",
    ]);
  });

  test("gives up quickly on a lost node when not following", async () => {
    const line = '{"cursor":"c1"}';
    for (const later of ["unreachable", [FIRST_HEARTBEAT]] as const) {
      let tries = 0;
      const events = await readFromScriptedNode(
        (_, count) => ((tries = count) === 1 ? [FIRST_HEARTBEAT, line] : later),
        {
          isFollowing: false,
        },
      );
      expect([events[0], events.at(-1)]).toEqual([line, "the output is incomplete"]);
      expect(tries).toBeLessThan(20);
    }
  });
});
