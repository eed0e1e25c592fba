import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodePaths } from "../../../lib/core/paths.ts";
import { migrateDatabase } from "../../../state/migrate.ts";
import { createStateStore } from "../../../state/open.ts";
import { openDatabase } from "../../../state/sqlite.ts";
import { type Benchmark, formatGoalResult, median } from "../model.ts";
import { runCoriumOrThrow, startClaimedDaemon, withCompiledBinary } from "./compiled.ts";

const CLIENTS = 8;
const LONG_PATH = `/v1/operations/${"x".repeat(170)}/confirm`;

const formatMiB = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MiB`;

export const refusalsBenchmark: Benchmark = {
  name: "refusals",
  title: "what a flood of refused requests from one readonly certificate stores in a daemon's database",
  run: () =>
    withCompiledBinary(async (harness) => {
      await runCoriumOrThrow(harness, "cctl pki init");
      const targets = [
        { count: 2_000, daemon: await startClaimedDaemon(harness, "n1") },
        { count: 20_000, daemon: await startClaimedDaemon(harness, "n2") },
      ];
      await runCoriumOrThrow(harness, "cctl pki issue --name bob --role readonly --to bob");
      const read = (name: string): string => readFileSync(join(harness.folder, "bob", name), "utf8");
      const tls = { cert: read("client.crt"), key: read("client.key"), rejectUnauthorized: false };
      const lines: string[] = [];
      for (const { count, daemon } of targets) {
        const sendShare = async (): Promise<void> => {
          for (let sent = 0; sent < count / CLIENTS; sent += 1) {
            const response = await fetch(`https://127.0.0.1:${daemon.port}${LONG_PATH}`, { method: "POST", tls });
            const body = await response.text();
            if (response.status !== 403) throw new Error(`expected 403, got ${response.status}: ${body}`);
          }
        };
        await Promise.all(Array.from({ length: CLIENTS }, sendShare));
        await harness.stop(daemon);
        const path = nodePaths(daemon.stateDir).database;
        const state = createStateStore(openDatabase(path));
        const records = state.audit.last(count).filter(({ status }) => status === 403);
        state.close();
        const counted = records.reduce((sum, record) => sum + (record.count ?? 1), 0);
        const size = formatMiB(statSync(path).size);
        lines.push(`${count} refusals: ${records.length} records that count ${counted}, database ${size}`);
      }
      return lines;
    }),
};

export const pruneBenchmark: Benchmark = {
  name: "prune",
  title: "how long each batch blocks the daemon while it prunes a database that is full of refusals",
  async run() {
    const directory = mkdtempSync(join(tmpdir(), "corium-bench-"));
    try {
      return [100_000, 1_000_000].flatMap((rows) => measurePruning(join(directory, `${rows}.db`), rows));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
};

function measurePruning(path: string, rows: number): readonly string[] {
  const database = openDatabase(path);
  migrateDatabase(database);
  const requester = {
    kind: "operator",
    name: "bob",
    role: "readonly",
    fingerprint: "f".repeat(50),
    address: "192.0.2.1",
  };
  database
    .prepare(
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
       INSERT INTO entries (at_ms, boot_id, stream, subject, kind, data) SELECT ?, ?, 'audit', ?, 'role', ? FROM n`,
    )
    .run(rows, Date.now(), "b".repeat(36), `POST ${LONG_PATH}`, JSON.stringify({ requester, status: 403 }));
  database.pragma("wal_checkpoint(TRUNCATE)");
  const sizeBefore = formatMiB(statSync(path).size);
  const state = createStateStore(database);
  const timesMs: number[] = [];
  for (let hasMore = true; hasMore;) {
    const startedMs = performance.now();
    hasMore = state.prune({ nowMs: Date.now(), named: [] });
    timesMs.push(performance.now() - startedMs);
  }
  const shrinkStartedMs = performance.now();
  state.shrinkIfMostlyUnused();
  const shrinkMs = performance.now() - shrinkStartedMs;
  state.close();
  const [longestMs, totalMs] = [Math.max(...timesMs), timesMs.reduce((sum, ms) => sum + ms)];
  return [
    `${rows} rows: ${timesMs.length} batches in ${(totalMs / 1000).toFixed(1)} s, median ${median(timesMs).toFixed(1)} ms, longest ${longestMs.toFixed(1)} ms; ${formatGoalResult(longestMs < 100, "under 100 ms")}`,
    `  the next start shrinks the file from ${sizeBefore} to ${formatMiB(statSync(path).size)} in ${shrinkMs.toFixed(0)} ms`,
  ];
}
