/**
 * Runs inside the namespaces as `measure.main.ts DIRECTORY` and prints one line per measurement. docs/benchmarks.md
 * explains them.
 */
import { join } from "node:path";
import { API_PORT, type NodeAnswer } from "../../../api/wire.ts";
import { DAEMON_GC_ENVIRONMENT } from "../../../lib/core/heap-environment.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import type { KeyPair } from "../../../lib/pki/model.ts";
import { LARGEST_DOCUMENTS } from "./documents.ts";
import { BENCH_EVENT_COUNT, setUpBenchmarkNode, BENCH_LOG_LINE_COUNT } from "./node.ts";
import { startMeasuredServer } from "./server.ts";

const READERS = 4;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

const directory = process.argv[2] ?? "";
const { readonly: reader, admin } = await setUpBenchmarkNode(directory);
const paths = nodePaths();
const corium = await startMeasuredServer([join(directory, "corium"), "serve", "--address", "127.0.0.1"], {
  TMPDIR: paths.tmpDir,
  ...DAEMON_GC_ENVIRONMENT,
});

async function call(as: KeyPair, path: string, body?: unknown): Promise<string> {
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

await measurePeak();
process.exit(0);
