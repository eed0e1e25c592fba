import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, mock, spyOn, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { markBootstrapped } from "../../test/support/status-fixture.ts";
import { createDaemonWatches } from "../watches/all.ts";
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
    serversPath: "/state/dns",
    document: () => document,
  });
  for (const response of responses) {
    responds = response === "+";
    await watch.round();
    await host.clock.sleep(15_000);
  }
  expect(asChecksWithFixes(watch.healthProblems())).toHaveLength(problems);
  expect<unknown>(state.events.last().map(({ severity }) => severity)).toEqual(events);
});

test.each([
  ["no DNS server and a CoreDNS pod", "", "kube-system_coredns-5d7b-x2k4_1", 1],
  ["no DNS server and no CoreDNS pod", "", "shop_web_1", 0],
  ["a silent DNS server and a CoreDNS pod", "nameserver 192.0.2.1\n", "kube-system_coredns-5d7b-x2k4_1", 0],
])("a node with %s reports whether CoreDNS can start", async (_, servers, pod, problems) => {
  const files = { "/run/systemd/resolve/resolv.conf": servers, [`/var/log/pods/${pod}/main/0.log`]: "" };
  const host = { ...fakeHost({ files }), probeDns: async () => false };
  const watch = createDnsWatcher({
    host,
    state: createInMemoryState(),
    emit: () => undefined,
    memoryPath: "/run/dns",
    serversPath: "/state/dns",
    document: () => parseDocument("role: single\n", { nowMs: 0 }).document,
  });
  for (let round = 0; round < 3; round += 1) await watch.round().then(() => host.clock.sleep(15_000));
  const problem = { name: "dns", message: expect.stringMatching(/^CoreDNS cannot start.* set dns\.servers/) };
  expect(asChecksWithFixes(watch.healthProblems())).toEqual(Array.from({ length: problems }, () => problem));
});

function createDaemon() {
  const [state, probeDns] = [createInMemoryState(), mock(async () => true)];
  markBootstrapped(state, "role: controller\n");
  state.meta.set("in-service-at-ms", "1");
  const host = { ...fakeHost({ files: { "/run/systemd/resolve/resolv.conf": "nameserver 192.0.2.1\n" } }), probeDns };
  const daemon = { host, state, paths: nodePaths(), config: {} } as unknown as Parameters<
    typeof createDaemonWatches
  >[0];
  return { state, probeDns, watches: createDaemonWatches(daemon) };
}

test.each([
  ["a restored node queries", {}, 1],
  ["a rehearsal does not query", { rehearsal: {} }, 0],
])("%s its DNS servers", async (_, record, queries) => {
  const { state, probeDns, watches } = createDaemon();
  state.meta.set("restored", JSON.stringify(record));
  await watches.dns.round();
  expect(probeDns).toHaveBeenCalledTimes(queries);
});

test("checks again when an operation ends, because it may have corrected dns.servers", () => {
  const { watches } = createDaemon();
  const wake = spyOn(watches.dns, "wake");
  watches.wake();
  expect(wake).toHaveBeenCalled();
});
