import { expect, test } from "bun:test";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { createLogUploadWatcher } from "./log-upload-watch.ts";

const FAILING = [expect.stringMatching(/logs\.example\.net:8443 is not receiving.*--unit corium-log-upload/)];

function createNode() {
  const [host, state] = [fakeHost(), createInMemoryState()];
  const node = { url: "https://logs.example.net:8443/token" as string | undefined, newest: 0 };
  host.programs.set("journalctl", () => ({ stdout: `__CURSOR=s=a;i=${node.newest}\nPRIORITY=6\n\n` }));
  const watcher = createLogUploadWatcher({ host, state, url: () => node.url, memoryPath: "/run/u.json", emit() {} });
  const log = (): void => void (node.newest += 1);
  const upload = (): void =>
    host.put(
      "/var/lib/corium-log-upload/state",
      `# This is private data. Do not parse.\nLAST_CURSOR=s=a;i=${node.newest}\n`,
    );
  /** Polls once a minute, after the given activities, and returns the failed checks. */
  async function run(minutes: number, ...activities: readonly (() => void)[]): Promise<readonly unknown[]> {
    for (let minute = 0; minute < minutes; minute += 1) {
      for (const activity of activities) activity();
      await watcher.round();
      await host.clock.sleep(60_000);
    }
    return asChecksWithFixes(watcher.healthProblems()).map(({ message }) => message);
  }
  return { node, log, upload, run, events: () => state.events.last().map(({ message }) => message) };
}

test("reports an upload that stalls for five minutes, without the URL's path, and its recovery", async () => {
  const { log, upload, run, events } = createNode();
  expect(await run(10, upload, log)).toEqual([]);
  expect(await run(4, log)).toEqual([]);
  expect(await run(2, log)).toEqual(FAILING);
  expect(await run(1, upload, log)).toEqual([]);
  expect(events()).toEqual([...FAILING, "the log collector receives the journal again"]);
  expect(events().join()).not.toContain("token");
});

test("does not report a node that has nothing to upload", async () => {
  const { upload, run } = createNode();
  expect(await run(20, upload)).toEqual([]);
});

test("reports a collector that was never reached, until the document no longer names it", async () => {
  const { node, log, run, events } = createNode();
  expect(await run(6, log)).toEqual(FAILING);
  node.url = undefined;
  expect(await run(1, log)).toEqual([]);
  expect(events()).toEqual(FAILING);
});
