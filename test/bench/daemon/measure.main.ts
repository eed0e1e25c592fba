/**
 * Runs inside the namespaces as `measure.main.ts DIRECTORY` and prints one line per measurement. docs/benchmarks.md
 * explains them.
 */
import { join } from "node:path";
import { API_PORT, type NodeAnswer } from "../../../api/wire.ts";
import { DAEMON_ENVIRONMENT } from "../../../lib/core/daemon-environment.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import type { CertificateAndKey } from "../../../lib/pki/model.ts";
import { LARGEST_DOCUMENTS } from "./documents.ts";
import { BENCH_EVENT_COUNT, setUpBenchmarkNode, BENCH_LOG_LINE_COUNT } from "./node.ts";
import { startMeasuredServer } from "./server.ts";

const READERS = 4;
const CLIENTS = 20;
const WARM_UP_REQUESTS = 20;
const TIMED_REQUESTS = 500;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

const directory = process.argv[2] ?? "";
const { readonly: reader, admin } = await setUpBenchmarkNode(directory);
const paths = nodePaths();
const corium = await startMeasuredServer([join(directory, "corium"), "serve", "--address", "127.0.0.1"], {
  TMPDIR: paths.tmpDir,
  ...DAEMON_ENVIRONMENT,
});

async function call(as: CertificateAndKey, path: string, body?: unknown): Promise<string> {
  const response = await fetch(`https://127.0.0.1:${API_PORT}${path}`, {
    tls: { cert: as.certificate, key: as.privateKey, rejectUnauthorized: false },
    keepalive: false,
    ...(body !== undefined && {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json" },
    }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${text.slice(0, 1000)}`);
  return text;
}

/**
 * Runs the workloads one after another in the same daemon, so each starts with the memory that the earlier ones left.
 */
async function measurePeak(): Promise<void> {
  const read = async (path: string, expectedLines: number): Promise<void> => {
    const got = (await call(reader, path)).split("\n").length - 1;
    if (got < expectedLines) throw new Error(`${path}: only ${got} lines`);
  };
  const atOnce = (path: string, lines: number) => () =>
    Promise.all(Array.from({ length: READERS }, () => read(path, lines)));
  const workloads: Record<string, () => Promise<unknown>> = {
    "one status": async () => {
      const node = JSON.parse(await call(reader, "/v1/node")) as NodeAnswer;
      if (node.health.verdict !== "healthy") throw new Error(`the node is not healthy: ${JSON.stringify(node)}`);
    },
    [`${READERS} readers of ${BENCH_EVENT_COUNT} events`]: atOnce("/v1/events?since=0", BENCH_EVENT_COUNT),
    [`${READERS} readers of ${BENCH_LOG_LINE_COUNT} log lines`]: atOnce(
      `/v1/logs?lines=${BENCH_LOG_LINE_COUNT}`,
      BENCH_LOG_LINE_COUNT,
    ),
  };
  for (const [name, document] of Object.entries(LARGEST_DOCUMENTS)) {
    workloads[`the plan for 1 MiB of ${name}`] = () => call(admin, "/v1/config?dryRun=true", { document });
  }
  for (const [name, workload] of Object.entries(workloads)) {
    await workload();
    print(`${name}: ${corium.peakMiB().toFixed(0)} MiB`);
    corium.forgetPeak();
  }
}

/** Each client keeps its connection and sends its next request as soon as it has the previous response. */
async function measureLatency(path: string): Promise<void> {
  const tls = { cert: reader.certificate, key: reader.privateKey, rejectUnauthorized: false };
  const timesMs: number[] = [];
  const client = async (): Promise<void> => {
    for (let sent = 0; sent < WARM_UP_REQUESTS + TIMED_REQUESTS; sent += 1) {
      const startMs = performance.now();
      const response = await fetch(`https://127.0.0.1:${API_PORT}${path}`, { tls });
      const text = await response.text();
      if (!response.ok) throw new Error(`${path}: ${response.status} ${text.slice(0, 1000)}`);
      if (sent >= WARM_UP_REQUESTS) timesMs.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  timesMs.sort((a, b) => a - b);
  const percentile = (share: number): string => (timesMs[Math.floor(timesMs.length * share)] ?? 0).toFixed(1);
  const peak = `peak ${corium.peakMiB().toFixed(0)} MiB`;
  print(`${CLIENTS} clients of ${path}: median ${percentile(0.5)} ms, p99 ${percentile(0.99)} ms, ${peak}`);
  corium.forgetPeak();
}

await measurePeak();
for (const path of ["/v1/health", "/v1/node"]) await measureLatency(path);
process.exit(0);
