import { expect } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { testNeeding } from "../../test/runner/needs.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { generateBackupKeyPair } from "../../test/support/sample-backup.ts";
import { describeNextRuns } from "./next-run.ts";

async function describeOn(day: string, block: string): Promise<readonly string[]> {
  const host = fakeHost({ nowMs: Date.parse(`${day}T03:00:00Z`) });
  host.programs.set("systemd-analyze", ({ argv }) => Bun.spawnSync([...argv]).stdout.toString());
  const { document, findings } = parseDocument(`role: single\n${block}\n`, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return describeNextRuns(host, document);
}

testNeeding(["systemd-analyze"], "shows the next run in the schedule's zone, in winter and in summer", async () => {
  const block =
    "upgrades: {automatic: apply, source: {url: https://localhost/corium}, schedule: Sun 04:00 America/Los_Angeles}";
  expect([...(await describeOn("2027-01-05", block)), ...(await describeOn("2027-07-06", block))]).toEqual([
    "next upgrade check: Sun 2027-01-10 04:00 America/Los_Angeles (Sun 12:00 UTC)",
    "next upgrade check: Sun 2027-07-11 04:00 America/Los_Angeles (Sun 11:00 UTC)",
  ]);
});

testNeeding(["systemd-analyze"], "names a schedule that never fires, and the delay of the default one", async () => {
  const { recipient } = await generateBackupKeyPair();
  const backup = `backup: {enabled: true, recipients: [${recipient}], schedule: "*-02-30"}`;
  expect(
    await describeOn("2027-01-05", `${backup}\nupgrades: {automatic: apply, source: {url: https://localhost/corium}}`),
  ).toEqual([
    'next backup: never, because "*-02-30" matches no future time',
    "next upgrade check: Wed 2027-01-06 00:00 UTC, or up to 4 hours later",
  ]);
});

testNeeding(["systemd-analyze"], "shows nothing for a document without timers", async () => {
  expect(await describeOn("2027-01-05", "backup: {enabled: true}")).toEqual([]);
});
