/** Tests the path from an automatic-upgrade timer run to the status text and the Prometheus metrics. */
import { expect, test } from "bun:test";
import { metricsOf } from "../../supervisor/server/metrics.ts";
import { RELEASE_FILE } from "../../lib/bundle/model.ts";
import { runTimer } from "../../supervisor/upgrade/auto/run.ts";
import { listed } from "../../test/support/releases.ts";
import { machine, statusOf } from "../../test/support/status-of.ts";
import { documentWith, timerNode, whenWaiting } from "../../test/support/timer-node.ts";
import { plain } from "./printable.ts";
import { statusText } from "./status.ts";

test("the status shows the last index, the available and withheld releases, and why the upgrade is postponed", async () => {
  const releases = [listed("1.1.0"), listed("2.0.0", { minFrom: "1.1.0" })];
  const node = timerNode(documentWith("automatic: download"), releases);
  const { running, upgrades } = node.automatic;
  const host = machine({ files: { [RELEASE_FILE]: JSON.stringify(running) } });
  const status = statusOf(node.state, { host, upgrades, boot: { mode: "disk", slot: "A", rootHash: running.digest } });
  expect(statusText(await status.node(), plain)).toContain("upgrades     staged by itself, no index seen yet\n");

  node.slots.bundles.clear();
  const stopping = new AbortController();
  whenWaiting(node, () => stopping.abort());
  await runTimer({ ...node.automatic, signal: stopping.signal });
  const answer = await status.node();
  const url = "https://releases.example.net/corium/corium-1.1.0-amd64.raucb";
  expect(statusText(answer, plain)).toContain(
    [
      "upgrades     staged by itself, index fetched 2026-01-01T00:00:00Z, good until 2026-01-31T00:00:00Z",
      `available: 1.1.0, k0s v1.36.3+k0s.2, ${url}`,
      "not by itself: release 2.0.0 upgrades from 1.1.0 on, and 1.0.0 runs",
      `postponed since 2026-01-01T00:00:00Z, next try 2026-01-01T01:00:33Z: ${url} answers 404\n`,
    ].join(`\n${" ".repeat(13)}`),
  );
  expect(metricsOf(answer).match(/^corium_upgrade_(?:index|available|withheld|postponed).*/gm)).toEqual([
    "corium_upgrade_index_timestamp_seconds 1767225600",
    "corium_upgrade_index_end_timestamp_seconds 1769817600",
    'corium_upgrade_available{version="1.1.0",k0s_version="v1.36.3+k0s.2"} 1',
    'corium_upgrade_withheld{version="2.0.0"} 1',
    'corium_upgrade_postponed{reason="stage"} 1',
  ]);
});
