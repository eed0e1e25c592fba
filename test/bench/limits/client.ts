import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { realRandom } from "../../../lib/host/random.ts";
import { fingerprintOfPem } from "../../../lib/pki/fingerprint.ts";
import { MAX_IMAGE_BUNDLE_BYTES } from "../../../lib/images/bundle.ts";
import { createLegacyServerCertificate } from "../../support/mint-server.ts";
import type { Benchmark } from "../model.ts";
import { runCorium, runCoriumOrThrow, startClaimedDaemon, timeCorium, withCompiledBinary } from "./compiled.ts";

export const nodesBenchmark: Benchmark = {
  name: "nodes",
  title: "cctl nodes against TLS servers on loopback that return a real daemon's status",
  run: () =>
    withCompiledBinary(async (harness) => {
      await runCoriumOrThrow(harness, "cctl pki init");
      const { body } = await (await harness.start()).get("/v1/node");
      const pair = await createLegacyServerCertificate({ hostname: "bench", nowMs: Date.now(), random: realRandom });
      const tls = { cert: pair.certificate, key: pair.privateKey };
      const fingerprint = fingerprintOfPem(pair.certificate);
      const lines: string[] = [];
      for (const count of [20, 200, 1_000]) {
        const servers = Array.from({ length: count }, () =>
          Bun.serve({ hostname: "127.0.0.1", port: 0, tls, fetch: () => Response.json(body) }),
        );
        try {
          const pins = servers.map(({ port }, at) => [`127.0.0.1:${port}`, { fingerprint, name: `n${at}` }]);
          writeFileSync(
            join(harness.folder, ".corium/config.yaml"),
            JSON.stringify({ nodes: Object.fromEntries(pins) }),
          );
          const { time, out } = await timeCorium(harness, "cctl nodes");
          lines.push(`${count} nodes: ${time}, ${out.match(/ unreachable$/gm)?.length ?? 0} unreachable`);
        } finally {
          await Promise.all(servers.map((server) => server.stop(true)));
        }
      }
      return lines;
    }),
};

export const oversizedPushBenchmark: Benchmark = {
  name: "oversized",
  title: "the time until cctl images push refuses a sparse file that exceeds the size limit",
  run: () =>
    withCompiledBinary(async (harness) => {
      await runCoriumOrThrow(harness, "cctl pki init");
      await startClaimedDaemon(harness, "n1");
      const file = join(harness.folder, "large.tar");
      const lines: string[] = [];
      for (const factor of [1, 10]) {
        const sizeBytes = factor * (MAX_IMAGE_BUNDLE_BYTES + 1024 ** 3);
        // The tar magic keeps cctl from refusing the file for its format instead of its size.
        writeFileSync(file, `${"\0".repeat(257)}ustar`);
        truncateSync(file, sizeBytes);
        const { status, err, wallMs } = await runCorium(harness, "cctl images push n1 large.tar");
        const outcome = status === null ? "not refused yet, so it was killed" : err.split("\n")[0];
        lines.push(`${sizeBytes / 1024 ** 3} GiB: ${wallMs.toFixed(0)} ms, ${outcome}`);
      }
      return lines;
    }),
};
