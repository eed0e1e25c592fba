/** Tests bundle downloads against a server on loopback, using the real HTTP client. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { computeChunkDigests } from "../../lib/bundle/chunks.ts";
import { realHttp } from "../../lib/host/http.ts";
import { buildFakeUpgradeBundle } from "../../test/support/two-slots-tools.ts";
import { LOCAL_UPGRADE_REQUEST, NEW_RELEASE, OLD_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { INCOMING_BUNDLE_PATH } from "./inbox.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const noise = (seed: string, outputLength: number): Buffer =>
  createHash("shake128", { outputLength }).update(seed).digest();
const SHARED = noise("shared", 1_200_000);
const bundleWith = (own: Buffer): Buffer =>
  Buffer.concat([buildFakeUpgradeBundle(NEW_RELEASE).subarray(0, -8), SHARED, own, Buffer.alloc(8)]);
const BUNDLE = bundleWith(noise("own", 100_000));
const SECRET = "s3cret";

interface ServerBehavior {
  readonly file?: Buffer;
  /** The file that the served chunk list describes, or null if no list is served. */
  readonly listed?: Buffer | null;
  readonly hasRanges?: boolean;
  /** Limits each response to this many bytes, after which it ends early or its connection breaks. */
  readonly most?: { readonly bytes: number; readonly how: "ends" | "breaks" };
  readonly status?: number;
  readonly inbox?: Buffer;
  readonly maxDownloadRate?: string;
}

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function stageFromServer(behavior: ServerBehavior, path = "/b.raucb") {
  const { file = BUNDLE, listed = file, hasRanges = true, most, status, maxDownloadRate } = behavior;
  let sentBytes = 0;
  /** The time of each response on the node's simulated clock, and the bytes sent before and with it. */
  const responses: { atMs: number; before: number; bytes: number }[] = [];
  let broken: ServerResponse | undefined;
  const respond = ({ url = "", headers }: IncomingMessage, response: ServerResponse) => {
    if (url.startsWith("/moved")) return response.writeHead(302, { location: url.slice("/moved".length) }).end();
    if (status !== undefined || !url.endsWith(SECRET)) return response.writeHead(status ?? 403).end("no");
    if (url.includes(".pieces"))
      return listed === null
        ? response.writeHead(404).end()
        : response.end(JSON.stringify(computeChunkDigests(listed, true)));
    const [from = 0, last = Infinity] = hasRanges ? (headers.range?.match(/\d+/g)?.map(Number) ?? []) : [];
    if (hasRanges && from >= file.length) return response.writeHead(416).end();
    const requested = file.subarray(from, Math.min(last + 1, file.length));
    const sent = requested.subarray(0, most?.bytes);
    responses.push({ atMs: node.host.clock.monotonicMs(), before: sentBytes, bytes: sent.length });
    sentBytes += sent.length;
    const promised = most?.how === "breaks" ? requested : sent;
    response.writeHead(hasRanges ? 206 : 200, { "content-length": promised.length });
    return promised.length === sent.length ? response.end(sent) : (broken = response).write(sent);
  };
  const server = createServer((request, response) => void respond(request, response));
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const limit = maxDownloadRate === undefined ? "" : `maxDownloadRate: ${maxDownloadRate}, `;
  const node = new TwoSlotMachine({ editDocument: (text) => text.replace("upgrades: {", `upgrades: {${limit}`) });
  node.host.setHttp(realHttp);
  // Break the connection only when the node writes, because Bun drops data it has not yet delivered when a connection
  // breaks.
  node.onCall = () => void broken?.socket?.end();
  node.running = { ...OLD_RELEASE, hashOffsetBytes: SHARED.length };
  node.show();
  node.host.put(node.disks.device("root", "A").path, SHARED);
  if (behavior.inbox !== undefined) node.host.put(INCOMING_BUNDLE_PATH, behavior.inbox);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}?token=${SECRET}`;
  const started = await node.service().stage({ ...LOCAL_UPGRADE_REQUEST, url });
  if (started.ok) await started.value.ended;
  expect(JSON.stringify(node.database.prepare("SELECT * FROM entries").all())).not.toContain(SECRET);
  const isPresent = file.equals(node.host.node(INCOMING_BUNDLE_PATH)?.content ?? Buffer.of(0));
  return {
    end: node.last()?.failureReason ?? node.last()?.phase,
    isPresent,
    sentBytes,
    responses,
    endedAtMs: node.host.clock.monotonicMs(),
  };
}

test("downloads only the chunks that the running slot lacks, even through a redirect", async () => {
  for (const path of ["/b.raucb", "/moved/b.raucb"]) {
    const { sentBytes, end, isPresent } = await stageFromServer({}, path);
    expect([{ end, isPresent }, sentBytes < BUNDLE.length / 3]).toEqual([{ end: "succeeded", isPresent: true }, true]);
  }
});

test.each<[string, ServerBehavior]>([
  ["a chunk list", {}],
  ["no chunk list", { listed: null }],
])(
  "with upgrades.maxDownloadRate and %s, requests small parts and never gets ahead of the rate",
  async (_, behavior) => {
    const { responses, ...result } = await stageFromServer({ ...behavior, maxDownloadRate: "320kbit" });
    expect(result).toMatchObject({ end: "succeeded", isPresent: true });
    expect(responses.length).toBeGreaterThan(1);
    const startMs = responses[0]?.atMs ?? 0;
    for (const { atMs, before, bytes } of responses) {
      expect(bytes).toBeLessThanOrEqual(80_000);
      expect(before).toBeLessThanOrEqual(Math.ceil((atMs - startMs) * 40) + 1);
    }
  },
);

test("with upgrades.maxDownloadRate, reads slowly from a server without ranges", async () => {
  const { responses, endedAtMs, ...result } = await stageFromServer({ hasRanges: false, maxDownloadRate: "320kbit" });
  expect(result).toMatchObject({ end: "succeeded", isPresent: true });
  expect((endedAtMs - (responses[0]?.atMs ?? 0)) * 40).toBeGreaterThanOrEqual(BUNDLE.length - 1);
});

const OTHER = bundleWith(noise("other", 100_000));

test.each<[string, ServerBehavior]>([
  ["a server without ranges", { hasRanges: false }],
  ["a missing chunk list and a longer file in the inbox", { listed: null, inbox: Buffer.concat([OTHER, OTHER]) }],
  ["a server with neither ranges nor a chunk list", { listed: null, hasRanges: false }],
  ["connections that break", { most: { bytes: 50_000, how: "breaks" } }],
  ["broken connections and a missing chunk list", { listed: null, most: { bytes: 400_000, how: "breaks" } }],
  ["a server that sends less than requested", { most: { bytes: 50_000, how: "ends" } }],
  ["a chunk list for a shorter file", { listed: bundleWith(noise("short", 9_000)) }],
  ["a chunk list for a longer file", { listed: Buffer.concat([SHARED, noise("long", 900_000), SHARED]) }],
  ["a stale chunk list that matches the file in the inbox", { listed: OTHER, inbox: OTHER }],
])("downloads the complete bundle despite %s", async (_, behavior) => {
  expect(await stageFromServer(behavior)).toMatchObject({ end: "succeeded", isPresent: true });
});

test.each<[string, ServerBehavior, string]>([
  ["404", { status: 404 }, "/b.raucb: HTTP status 404"],
  ["repeated 503 responses", { status: 503 }, "/b.raucb: HTTP status 503"],
  [
    "a server without ranges whose connections always break",
    { hasRanges: false, most: { bytes: 9, how: "breaks" } },
    "failed to fetch",
  ],
  [
    "an empty file, instead of staging the previous bundle",
    { file: Buffer.of(), hasRanges: false, inbox: BUNDLE },
    "no bundle",
  ],
])("fails with a reason on %s", async (_, behavior, expectedError) => {
  expect((await stageFromServer(behavior)).end).toContain(expectedError);
});
