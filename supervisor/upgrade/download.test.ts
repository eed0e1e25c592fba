/** Against a server on loopback, through the real HTTP client. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { cutPieces } from "../../lib/bundle/pieces.ts";
import { realHttp } from "../../lib/host/http.ts";
import { bundleOf } from "../../test/support/two-slots-tools.ts";
import { ASKING, NEW, OLD, TwoSlots } from "../../test/support/two-slots.ts";
import { INBOX } from "./inbox.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const noise = (seed: string, outputLength: number): Buffer =>
  createHash("shake128", { outputLength }).update(seed).digest();
const SHARED = noise("shared", 1_200_000);
const bundleWith = (own: Buffer): Buffer =>
  Buffer.concat([bundleOf(NEW).subarray(0, -8), SHARED, own, Buffer.alloc(8)]);
const BUNDLE = bundleWith(noise("own", 100_000));
const SECRET = "s3cret";

interface Serving {
  readonly file?: Buffer;
  /** The file that the list is of; null: there is no list. */
  readonly listed?: Buffer | null;
  readonly hasRanges?: boolean;
  /** The bytes of each answer, after which it ends early or its connection breaks. */
  readonly most?: { readonly bytes: number; readonly how: "ends" | "breaks" };
  readonly status?: number;
  readonly inbox?: Buffer;
}

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function fetched(serving: Serving, path = "/b.raucb") {
  const { file = BUNDLE, listed = file, hasRanges = true, most, status } = serving;
  let sentBytes = 0;
  let broken: ServerResponse | undefined;
  const answer = ({ url = "", headers }: IncomingMessage, response: ServerResponse) => {
    if (url.startsWith("/moved")) return response.writeHead(302, { location: url.slice("/moved".length) }).end();
    if (status !== undefined || !url.endsWith(SECRET)) return response.writeHead(status ?? 403).end("no");
    if (url.includes(".pieces"))
      return listed === null ? response.writeHead(404).end() : response.end(JSON.stringify(cutPieces(listed, true)));
    const [from = 0, last = Infinity] = hasRanges ? (headers.range?.match(/\d+/g)?.map(Number) ?? []) : [];
    if (hasRanges && from >= file.length) return response.writeHead(416).end();
    const asked = file.subarray(from, Math.min(last + 1, file.length));
    const sent = asked.subarray(0, most?.bytes);
    sentBytes += sent.length;
    const promised = most?.how === "breaks" ? asked : sent;
    response.writeHead(hasRanges ? 206 : 200, { "content-length": promised.length });
    return promised.length === sent.length ? response.end(sent) : (broken = response).write(sent);
  };
  const server = createServer((request, response) => void answer(request, response));
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const node = new TwoSlots();
  node.host.setHttp(realHttp);
  // Only when the node writes: Bun drops what it had not handed over when a connection broke.
  node.onCall = () => void broken?.socket?.end();
  node.running = { ...OLD, hashOffsetBytes: SHARED.length };
  node.show();
  node.host.put(node.disks.device("root", "A"), SHARED);
  if (serving.inbox !== undefined) node.host.put(INBOX, serving.inbox);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}?token=${SECRET}`;
  const started = await node.service().stage({ ...ASKING, url });
  if (started.ok) await started.value.ended;
  expect(JSON.stringify(node.database.prepare("SELECT * FROM entries").all())).not.toContain(SECRET);
  const isThere = file.equals(node.host.node(INBOX)?.content ?? Buffer.of(0));
  return { end: node.last()?.failureReason ?? node.last()?.phase, isThere, sentBytes };
}

test("only what the running slot lacks is fetched, also behind a redirect", async () => {
  for (const path of ["/b.raucb", "/moved/b.raucb"]) {
    const { sentBytes, ...rest } = await fetched({}, path);
    expect([rest, sentBytes < BUNDLE.length / 3]).toEqual([{ end: "succeeded", isThere: true }, true]);
  }
});

const OTHER = bundleWith(noise("other", 100_000));

test.each<[string, Serving]>([
  ["a server without ranges", { hasRanges: false }],
  ["no list of pieces, and a longer file in the inbox", { listed: null, inbox: Buffer.concat([OTHER, OTHER]) }],
  ["neither ranges nor a list", { listed: null, hasRanges: false }],
  ["connections that break", { most: { bytes: 50_000, how: "breaks" } }],
  ["connections that break, and no list", { listed: null, most: { bytes: 400_000, how: "breaks" } }],
  ["a server that gave less than it was asked for left holes", { most: { bytes: 50_000, how: "ends" } }],
  ["the list of a shorter file damaged the bundle at each try", { listed: bundleWith(noise("short", 9_000)) }],
  [
    "the list of a longer file was refused with 416",
    { listed: Buffer.concat([SHARED, noise("long", 900_000), SHARED]) },
  ],
  ["the list of the file before staged that one again", { listed: OTHER, inbox: OTHER }],
])("%s", async (_, serving) => {
  expect(await fetched(serving)).toMatchObject({ end: "succeeded", isThere: true });
});

test.each<[string, Serving, string]>([
  ["404", { status: 404 }, "/b.raucb answers 404"],
  ["503, again and again", { status: 503 }, "/b.raucb answers 503"],
  [
    "no ranges, and each connection breaks",
    { hasRanges: false, most: { bytes: 9, how: "breaks" } },
    "could not be fetched",
  ],
  [
    "an empty file staged the bundle that had come before",
    { file: Buffer.of(), hasRanges: false, inbox: BUNDLE },
    "no bundle",
  ],
])("%s", async (_, serving, why) => {
  expect((await fetched(serving)).end).toContain(why);
});
