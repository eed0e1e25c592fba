/** The reader against the real routes, over a connection that a test cuts where it likes. */
import { describe, expect, test } from "bun:test";
import { createApi } from "../../supervisor/server/app.ts";
import { localCaller } from "../../supervisor/server/caller.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { asked } from "../../test/support/asked.ts";
import { fakeApi } from "../../test/support/fake-api.ts";
import { fakeJournal } from "../../test/support/fake-journal.ts";
import type { Client } from "./client.ts";
import { readStream, silentForMs, type StreamOrder } from "./read-stream.ts";

const ANSWERED = ok({ status: 200, headers: new Map<string, string>(), body: "", json: undefined });

/** `cutsAfter`: each connection breaks after that many lines, marks included; then `between` happens. */
async function node(cutsAfter: number, between: () => void = () => undefined) {
  const journal = fakeJournal();
  const api = await fakeApi({ programs: { journalctl: journal.journalctl } });
  const stop = new AbortController();
  const caller = localCaller("local");
  const stream: Client["stream"] = async (path, onLine) => {
    const gone = new AbortController();
    const unread = () => Promise.reject(new Error("no body"));
    const wire = { caller, recheck: () => caller, address: "", connection: 1, readBody: unread, readBytes: unread };
    const { body } = await createApi(api.services).handle(asked("GET", path), {
      ...wire,
      signal: () => gone.signal,
    });
    let count = 0;
    for await (const piece of new Response(body).body ?? []) {
      for (const line of Buffer.from(piece).toString().trimEnd().split("\n")) {
        onLine(line);
        if ((count += 1) < cutsAfter && !stop.signal.aborted) continue;
        gone.abort();
        between();
        return fail("unreachable", "lost");
      }
    }
    return ANSWERED;
  };
  /** Until it ends, or has had `enough` lines. */
  async function read(order: Omit<StreamOrder, "onLine">, enough = Infinity): Promise<readonly string[]> {
    const messages: string[] = [];
    const onLine = (line: string): void => {
      if (messages.push((JSON.parse(line) as { message: string }).message) === enough) stop.abort();
    };
    const reading = { client: { label: "n1", stream }, clock: api.fake.clock, signal: stop.signal };
    const ended = await readStream(reading, { ...order, onLine });
    expect(ended.ok ? "done" : ended.error.code).toBe(enough === Infinity ? "done" : "interrupted");
    return messages;
  }
  let count = 0;
  /** The next lines, into the journal and the events alike. */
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
  test("since gives all that it says, also over connections that break", async () => {
    const { read, happen } = await node(1_700);
    happen(4_100);
    expect(await read({ path, query: { since: "1h" }, isFollowing: false })).toEqual(numbered(4_100));
  });

  test.each([2, 3, 4, 7])("followed and cut after each %d lines: nothing twice, nothing lost", async (cutsAfter) => {
    const { read, happen } = await node(cutsAfter, () => happen(2));
    happen(3);
    expect(await read({ path, query: {}, isFollowing: true }, 20)).toEqual(numbered(20));
  });

  test("what happened while the node was away is not lost to an age that has moved on", async () => {
    const { read, happen, fake } = await node(3, () => {
      happen(1);
      fake.setNow(fake.clock.nowMs() + 60_000);
    });
    expect(await read({ path, query: { since: "5s" }, isFollowing: true }, 3)).toEqual(numbered(3));
  });

  test("whoever does not ask for heartbeats gets none", async () => {
    const { call, happen, fake } = await node(Infinity);
    happen(1);
    for (const query of ["", "&heartbeat=true"]) {
      const gone = new AbortController();
      const following = call("GET", `${path}?follow=true${query}`, { signal: gone.signal });
      const untilMs = fake.clock.monotonicMs() + silentForMs;
      while (fake.clock.monotonicMs() < untilMs) await Bun.sleep(1);
      gone.abort();
      const marks = (await following).text.match(/"mark"/g) ?? [];
      expect(query === "" ? marks.length === 0 : marks.length > 3).toBe(true);
    }
  });
});

test("this boot, followed over a reboot, has the last words of the old one", async () => {
  const { read, happen, journal } = await node(3, () => {
    happen(1);
    journal.reboot();
    happen(1);
  });
  happen(1);
  expect(await read({ path: "/v1/logs", query: { boot: "current" }, isFollowing: true }, 3)).toEqual(numbered(3));
});

describe("a node that", () => {
  async function asked(
    answer: (path: string, count: number) => readonly string[] | string,
    order: Partial<StreamOrder>,
  ) {
    const told: string[] = [];
    let count = 0;
    const stream: Client["stream"] = async (path, onLine) => {
      const lines = answer(path, (count += 1));
      if (typeof lines === "string") return fail(lines, lines);
      lines.forEach((line) => onLine(line));
      return ANSWERED;
    };
    const ended = await readStream(
      { client: { label: "n1", stream }, clock: (await fakeApi()).fake.clock, signal: new AbortController().signal },
      {
        path: "/v1/logs",
        query: {},
        isFollowing: true,
        onLine: (line) => told.push(line),
        onContact: (lost) => told.push(lost?.code ?? "back"),
        ...order,
      },
    );
    return [...told, ended.ok ? "done" : ended.error.message];
  }
  const END = ['{"mark":"end","after":"@0"}'];

  test("never answered is an error at once; one that stays away is given up; a refusal ends it", async () => {
    expect(await asked(() => "unreachable", {})).toEqual(["unreachable"]);
    expect(await asked((_, count) => (count === 1 ? END : "unreachable"), {})).toEqual([
      "unreachable",
      "n1 has not answered for 15 min",
    ]);
    const answers = [END, "unreachable", "state", ['{"mark":"heartbeat","after":"@0"}'], "not-authorised"];
    expect(await asked((_, count) => answers[count - 1] ?? [], {})).toEqual(["unreachable", "back", "not-authorised"]);
  });

  const FIRST_BEAT = '{"mark":"heartbeat"}';

  test("is back was said to be so only with its second heartbeat, five seconds later", async () => {
    const answers = [END, "unreachable", [FIRST_BEAT], "not-authorised"];
    expect(await asked((_, count) => answers[count - 1] ?? [], {})).toEqual(["unreachable", "back", "not-authorised"]);
  });

  test("is not followed was waited for a quarter of an hour", async () => {
    const line = '{"cursor":"c1"}';
    for (const later of ["unreachable", [FIRST_BEAT]]) {
      let tries = 0;
      const told = await asked((_, count) => ((tries = count) === 1 ? [FIRST_BEAT, line] : later), {
        isFollowing: false,
      });
      expect([told[0], told.at(-1)]).toEqual([line, "the output is not whole"]);
      expect(tries).toBeLessThan(20);
    }
  });

  test("runs the first release is read and followed, and what it would pass over is refused", async () => {
    const earlier = (path: string) => (path.includes("follow") ? ["{}", '{"new":1}'] : ["{}"]);
    expect(await asked(earlier, { isFollowing: false })).toEqual(["{}", "done"]);
    expect(await asked(earlier, {})).toEqual(["{}", '{"new":1}', "done"]);
    expect(await asked(earlier, { query: { boot: "previous" } })).toEqual([
      "n1 runs an earlier release, which can't select lines by boot",
    ]);
  });
});
