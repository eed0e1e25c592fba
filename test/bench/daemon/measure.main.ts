/** `measure.main.ts FOLDER`, inside the namespaces: a line for each figure. docs/benchmarks.md says what they are. */
import { join } from "node:path";
import { LIMITS } from "../../../api/listener.ts";
import { API_PORT, type NodeAnswer } from "../../../contract/wire.ts";
import { HARDWARE_REST_MS } from "../../../host/hardware.ts";
import { HEAP_ENVIRONMENT } from "../../../kit/heap-environment.ts";
import { nodePaths } from "../../../kit/paths.ts";
import type { KeyPair } from "../../../pki/model.ts";
import { median } from "../model.ts";
import { LARGEST_DOCUMENTS } from "./documents.ts";
import { load, type Target } from "./load.ts";
import { EVENTS, layNode, LOG_LINES } from "./node.ts";
import { type Server, startServer } from "./server.ts";

const CONNECTIONS = 20;
const REQUESTS = 10_000;
const ROUNDS = 3;
/** Longer than a status is remembered: each round has looks at the machine in it. */
const ROUND_MS = 2_500;
const REST_MS = 15_000;
const READERS = 4;
const HELLO_PORT = 7000;
const GOALS = { ratio: 0.5, p99Ms: 10, idleMiB: 70, usedMiB: 95, peakMiB: 160 };

const say = (text: string): void => void process.stdout.write(`${text}\n`);
const against = (isMet: boolean, goal: string): string => `goal ${goal}: ${isMet ? "met" : "MISSED"}`;

const folder = process.argv[2] ?? "";
const { readonly: reader, admin } = await layNode(folder);
const paths = nodePaths();
const hello = await startServer([join(folder, "hello"), `${paths.apiDir}/server.pem`, `${HELLO_PORT}`], {});
const corium = await startServer([join(folder, "corium"), "serve", "--address", "127.0.0.1"], {
  TMPDIR: paths.tmpDir,
  ...HEAP_ENVIRONMENT,
});

const bare: Target = { port: HELLO_PORT, path: "/", as: reader };
const routes = ["/v1/health", "/v1/node", "/v1/config"].map((path): Target => ({ port: API_PORT, path, as: reader }));

async function call(as: KeyPair, path: string, body?: unknown): Promise<string> {
  const answer = await fetch(`https://127.0.0.1:${API_PORT}${path}`, {
    tls: { cert: as.certificate, key: as.privateKey, rejectUnauthorized: false },
    keepalive: false,
    ...(body !== undefined && {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json" },
    }),
  });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${text.slice(0, 1000)}`);
  return text;
}

function sayMemory(when: string, goalMiB: number): void {
  const [ours, floor] = [corium.memoryMiB(), hello.memoryMiB()];
  const shown = ({ resident, own }: typeof ours): string => `${resident.toFixed(0)} MiB (${own.toFixed(0)} its own)`;
  say(
    `memory ${when}: ${shown(ours)}, hello ${shown(floor)}; ${against(ours.resident <= goalMiB, `at most ${goalMiB}`)}`,
  );
}

async function measureMemory(): Promise<void> {
  await Bun.sleep(HARDWARE_REST_MS);
  sayMemory("idle, never asked", GOALS.idleMiB);
  const node = JSON.parse(await call(reader, "/v1/node")) as NodeAnswer;
  // A node that fails early would have less to look at.
  if (node.health.verdict !== "healthy" || node.config.state !== "in-sync" || node.kubernetes?.nodeReady !== true) {
    throw new Error(`the node is not well: ${JSON.stringify(node)}`);
  }
  await load(bare, 1, (asked) => asked >= 1);
  await Bun.sleep(REST_MS);
  sayMemory("idle, after a status", GOALS.idleMiB);
  for (const route of routes) {
    for (const target of [bare, route]) await load(target, CONNECTIONS, (asked) => asked >= REQUESTS / routes.length);
  }
  sayMemory(`after ${REQUESTS} requests`, GOALS.usedMiB);
}

async function round(server: Server, target: Target) {
  const [before, ownBefore] = [server.processorMs(), process.cpuUsage()];
  const { elapsedMs, waitsMs } = await load(target, CONNECTIONS, (_, ms) => ms >= ROUND_MS);
  const { user, system } = process.cpuUsage(ownBefore);
  return {
    rate: (waitsMs.length / elapsedMs) * 1000,
    p99Ms: waitsMs.toSorted((a, b) => a - b)[Math.floor(waitsMs.length * 0.99)] ?? Number.NaN,
    serverUs: ((server.processorMs() - before) * 1000) / waitsMs.length,
    loadUs: (user + system) / waitsMs.length,
  };
}

async function measureSpeed(): Promise<void> {
  const targets = [
    bare,
    { ...bare, path: "/one-packet" },
    ...routes,
    { port: API_PORT, path: "/v1/config", as: admin },
  ];
  const rounds = targets.map((): Awaited<ReturnType<typeof round>>[] => []);
  for (let left = ROUNDS; left > 0; left--) {
    for (const [at, target] of targets.entries())
      rounds[at]?.push(await round(target.port === HELLO_PORT ? hello : corium, target));
  }
  for (const [at, target] of targets.entries()) {
    const of = (key: keyof Awaited<ReturnType<typeof round>>, index = at): number =>
      median(rounds[index]?.map((each) => each[key]) ?? []);
    const name =
      target.port === HELLO_PORT
        ? `hello ${target.path}`
        : `${target.path}${target.as === admin ? " as admin, audited" : ""}`;
    const ratio = of("rate") / of("rate", 0);
    const judged = (text: string): string => (target.port === HELLO_PORT ? "" : `; ${text}`);
    say(`${name}:`);
    say(
      `  ${of("rate").toFixed(0)} a second${judged(`${ratio.toFixed(2)} of hello, ${against(ratio >= GOALS.ratio, `at least ${GOALS.ratio}`)}`)}`,
    );
    say(`  p99 ${of("p99Ms").toFixed(1)} ms${judged(against(of("p99Ms") <= GOALS.p99Ms, `at most ${GOALS.p99Ms}`))}`);
    say(`  processor time of a request: server ${of("serverUs").toFixed(0)} µs, load ${of("loadUs").toFixed(0)} µs`);
  }
}

/** One after another in the same daemon: each begins with what the ones before have left. */
async function measurePeak(): Promise<void> {
  const read = async (path: string, wanted: number): Promise<void> => {
    const got = (await call(reader, path)).split("\n").length - 1;
    if (got < wanted) throw new Error(`${path}: only ${got} lines`);
  };
  const atOnce = (path: string, lines: number) => () =>
    Promise.all(Array.from({ length: READERS }, () => read(path, lines)));
  const burdens: Record<string, () => Promise<unknown>> = {
    "all of the above": async () => {},
    [`${LIMITS.connections} connections`]: () =>
      load({ port: API_PORT, path: "/v1/health", as: reader }, LIMITS.connections, (asked) => asked >= REQUESTS),
    [`${READERS} readers of ${EVENTS} events`]: atOnce("/v1/events?since=0", EVENTS),
    [`${READERS} readers of ${LOG_LINES} log lines`]: atOnce(`/v1/logs?lines=${LOG_LINES}`, LOG_LINES),
  };
  for (const [name, document] of Object.entries(LARGEST_DOCUMENTS)) {
    burdens[`the plan for 1 MiB of ${name}`] = () => call(admin, "/v1/config?dryRun=true", { document });
  }
  for (const [name, burden] of Object.entries(burdens)) {
    await burden();
    const { peak } = corium.memoryMiB();
    say(`peak with ${name}: ${peak.toFixed(0)} MiB; ${against(peak <= GOALS.peakMiB, `at most ${GOALS.peakMiB}`)}`);
    corium.forgetPeak();
  }
}

await measureMemory();
await measureSpeed();
await measurePeak();
process.exit(0);
