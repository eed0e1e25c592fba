import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { renderTarHeader, TAR_TYPE_DIRECTORY, TAR_TYPE_FILE } from "../lib/archive/tar.ts";
import { packTestChart } from "../test/support/chart-file.ts";
import { inspectChart } from "./inspect-chart.ts";

const { bytes } = await packTestChart("web", "");

/** Several gzip streams in a row are read as one, so the entry can be put before an archive. */
const packEntry = (name: string, type: string, sizeBytes: number): Uint8Array =>
  gzipSync(Buffer.concat([renderTarHeader({ name, type, mode: 0o755, sizeBytes }, 0), new Uint8Array(sizeBytes)]));

test("accepts the entry that tar writes for the chart's directory", async () => {
  const inspected = await inspectChart(Buffer.concat([packEntry("web/", TAR_TYPE_DIRECTORY, 0), bytes]));
  expect(inspected).toMatchObject({ value: { version: "1.0.0" } });
});

test("refuses files that together exceed Helm's limit", async () => {
  const entry = packEntry("web/data", TAR_TYPE_FILE, 4 * 2 ** 20);
  const inspected = await inspectChart(Buffer.concat([...Array.from({ length: 26 }, () => entry), bytes]));
  expect(inspected).toMatchObject({ error: { reason: expect.stringContaining("too large for Helm") } });
}, 60_000);
