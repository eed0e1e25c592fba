import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createDnsWatcher } from "./dns-watch.ts";

test.each([
  ["a site that never had DNS is healthy", "", "----", 0, []],
  ["two lost queries are no outage", "", "+--+--", 0, []],
  ["an outage is reported once", "", "+-----", 1, ["warning"]],
  ["one response ends the outage", "", "+---+", 0, ["warning", "info"]],
  ["an endpoint with a name needs DNS from the start", "cluster: {endpoint: k8s.example.net}", "---", 1, ["warning"]],
  ["a name that resolves without DNS does not", "cluster: {endpoint: own-name}", "---", 0, []],
])("%s", async (_, fields, responses, problems, events) => {
  let responds = false;
  const host = {
    ...fakeHost({
      files: { "/run/systemd/resolve/resolv.conf": "nameserver 192.0.2.1\n" },
      programs: { getent: ({ argv }) => (argv.includes("own-name") ? "192.0.2.50 STREAM\n" : "") },
    }),
    probeDns: async () => responds,
  };
  const { document } = parseDocument(`role: controller\n${fields}`, { nowMs: 0 });
  const state = createInMemoryState();
  const watch = createDnsWatcher({
    host,
    state,
    emit: () => undefined,
    memoryPath: "/run/dns",
    document: () => document,
  });
  for (const response of responses) {
    responds = response === "+";
    await watch.round();
  }
  expect(watch.healthProblems()).toHaveLength(problems);
  expect<unknown>(state.events.last().map(({ severity }) => severity)).toEqual(events);
});
