import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createUpsWatcher } from "./ups-watch.ts";

const REFUSED = { exitCode: 1, stderr: "Error: Connection failure: Connection refused\n" };
const status = (flags: string) => ({ stdout: `${flags}\n`, stderr: "Init SSL without certificate database\n" });

function createNode() {
  const [host, state] = [fakeHost(), createInMemoryState()];
  const text = 'role: single\nups: { server: "2001:db8::5", user: monuser, password: secret }\n';
  const node = { ups: parseDocument(text, { nowMs: 0 }).document?.ups, queries: [] as string[] };
  const watcher = createUpsWatcher({ host, state, ups: () => node.ups, memoryPath: "/run/ups.json", emit: () => {} });
  /** Runs one poll in which upsc gives `response`, and returns the health problems after it. */
  const poll = async (response: object) => {
    host.programs.set("upsc", ({ argv }) => {
      node.queries.push(argv.join(" "));
      return response;
    });
    await watcher.round();
    await host.clock.sleep(30_000);
    return asChecksWithFixes(watcher.healthProblems()).map(({ message }) => message);
  };
  return { node, poll, events: () => state.events.last().map(({ severity, message }) => `${severity}: ${message}`) };
}

test("reports a power failure once, and its end", async () => {
  const { node, poll, events } = createNode();
  const onBattery =
    "UPS ups@[2001:db8::5]:3493 is on battery; restore the power; this node powers off when the battery is low";
  expect(await poll(status("OL CHRG"))).toEqual([]);
  expect(await poll(status("OB DISCHRG"))).toEqual([onBattery]);
  expect(await poll(status("OB"))).toEqual([onBattery]);
  expect(await poll(status("OL"))).toEqual([]);
  expect(events()).toEqual([`warning: ${onBattery}`, "info: UPS ups@[2001:db8::5]:3493 is on line power"]);
  expect(node.queries[0]).toBe("upsc -- ups@[2001:db8::5]:3493 ups.status");
});

test("reports a server that fails twice in a row, with the reason", async () => {
  const { poll, events } = createNode();
  expect([await poll(REFUSED), await poll(status("OL")), await poll(REFUSED)]).toEqual([[], [], []]);
  expect(await poll(REFUSED)).toEqual([expect.stringContaining("(Connection failure: Connection refused)")]);
  expect(await poll({ exitCode: 1, stderr: "Error: Unknown UPS\n" })).toEqual([
    expect.stringContaining("(Unknown UPS)"),
  ]);
  expect(events()).toHaveLength(1);
});

test("forgets the problem, and runs nothing, once the document has no UPS", async () => {
  const { node, poll } = createNode();
  expect(await poll(status("OB"))).toHaveLength(1);
  node.ups = undefined;
  expect(await poll(status("OB"))).toEqual([]);
  expect(node.queries).toHaveLength(1);
});
