import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { createQuietCctlContext } from "../../test/support/boot-media.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { NodeClient } from "../client/client.ts";
import { followFirstBoot } from "./join.ts";

const JOINED_AT_MS = 5_000;
const obtain = async () => ok("token");

/** A node whose first boot ends at `endMs` on the fake clock. `requests` has the time and path of each request. */
function createBootingNode(endMs: number, outcome: "succeeded" | "failed") {
  const host = fakeHost();
  const startMs = host.clock.monotonicMs();
  const elapsedMs = () => host.clock.monotonicMs() - startMs;
  const requests: string[] = [];
  const respond = (): object => {
    const isRunning = elapsedMs() < endMs;
    if (isRunning)
      return {
        setup: { isLive: false, state: "running" },
        operation: { id: "1", kind: "bootstrap", message: "starting k0s" },
      };
    return { bootstrapped: outcome === "succeeded", setup: { isLive: false, state: "failed", error: ["no disk"] } };
  };
  const send = async (path: string) => {
    requests.push(`${elapsedMs()} ${path}`);
    return ok({ json: respond() });
  };
  const stream: NodeClient["stream"] = async (path, onLine, _idleTimeoutMs, signal) => {
    requests.push(`${elapsedMs()} ${path}`);
    while (elapsedMs() < endMs && signal?.aborted !== true) {
      const steps = [{ id: "k0s:ready", state: elapsedMs() < JOINED_AT_MS ? "running" : "done" }];
      onLine(JSON.stringify({ phase: "running", message: "starting k0s", steps }));
      await host.clock.sleep(1_000);
    }
    if (signal?.aborted !== true) onLine(JSON.stringify({ phase: outcome }));
    return ok({ status: 200, headers: new Map(), body: "", json: undefined });
  };
  const client = { name: "c2", get: send, post: send, stream } as unknown as NodeClient;
  return { context: createQuietCctlContext(host), client, requests, elapsedMs };
}

test("follows a first boot through its operation, and requests the full status once", async () => {
  const { context, client, requests } = createBootingNode(7_000, "succeeded");
  const activities = new Set<string>();
  const result = await followFirstBoot(context, client, { report: (activity) => activities.add(activity) });
  expect(result.ok).toBe(true);
  expect(requests).toEqual(["0 /v1/node", "0 /v1/operations/1?follow=true&heartbeat=true"]);
  expect([...activities]).toContain("starting k0s");
});

test("does not report that the node waits for an upload that it has just received", async () => {
  const { context, client, elapsedMs } = createBootingNode(7_000, "succeeded");
  const waiting = { setup: { isLive: false, state: "waiting", message: "waiting for the upload" } };
  const get = async () => (elapsedMs() <= 500 ? ok({ json: waiting }) : client.get("/v1/node"));
  const activities = new Set<string>();
  await followFirstBoot(context, { ...client, get } as NodeClient, {
    report: (activity) => activities.add(activity),
    upload: async () => ok(elapsedMs() === 0),
  });
  expect([...activities]).toEqual(["starting k0s"]);
});

test("reports the node's error when the operation fails", async () => {
  const { context, client } = createBootingNode(1_000, "failed");
  const result = await followFirstBoot(context, client, { report: () => undefined });
  expect(result).toMatchObject({ ok: false, error: { message: "the first boot failed", details: ["no disk"] } });
});

test("sends the join token when the predecessor has finished, and not before", async () => {
  const { context, client, requests, elapsedMs } = createBootingNode(9_000, "succeeded");
  const findPredecessor = () => (elapsedMs() < 7_000 ? "c1" : undefined);
  await followFirstBoot(context, client, {
    report: () => undefined,
    token: { secretName: "join-token", obtain, findPredecessor, mayHaveOldToken: false },
  });
  expect(requests.slice(0, 2)).toEqual(["0 /v1/node", "7000 /v1/config"]);
});

test("reports that a node has joined before it is in service, but not that a founder has", async () => {
  const follow = async (isJoining: boolean) => {
    const { context, client, elapsedMs } = createBootingNode(9_000, "succeeded");
    const turn = { obtain, findPredecessor: () => undefined, mayHaveOldToken: false };
    const times: number[] = [];
    await followFirstBoot(context, client, {
      report: () => undefined,
      onJoined: () => times.push(elapsedMs()),
      token: isJoining ? { ...turn, secretName: "join-token" } : undefined,
    });
    return times[0];
  };
  expect([await follow(true), await follow(false)]).toEqual([JOINED_AT_MS + 500, undefined]);
});

test("gives up on an operation that reports the same activity for an hour", async () => {
  const { context, client } = createBootingNode(Infinity, "succeeded");
  const result = await followFirstBoot(context, client, { report: () => undefined });
  expect(result).toMatchObject({ error: { message: "no progress for an hour: starting k0s" } });
});

test("requests the status of a slowly installing node less often", async () => {
  const host = fakeHost();
  const seconds: number[] = [];
  const get = async () => {
    seconds.push(host.clock.monotonicMs() / 1000);
    await host.clock.sleep(3_000);
    return ok({ json: { bootstrapped: seconds.length === 3, setup: { isLive: true, state: "running" } } });
  };
  await followFirstBoot(createQuietCctlContext(host), { get } as unknown as NodeClient, { report: () => undefined });
  expect(seconds).toEqual([1, 16, 31]);
});
