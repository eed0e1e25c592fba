import { expect, test } from "bun:test";
import { ok } from "../../../lib/core/result.ts";
import { checkClusterFileOffline } from "../../../offline/check-cluster-file.ts";
import { deriveWireguardPublicKey, wireguardPrivateKeyFromBytes } from "../../../wireguard/key.ts";
import type { ClusterMember } from "../../engine/model.ts";
import type { Departure, InspectedMachine, RenderedMachine } from "../model.ts";
import type { ApplySession } from "../session.ts";
import { renderDocuments } from "./documents.ts";

const HEAD = `all: { cluster: { name: shop, endpoint: 192.0.2.100 }, firewall: { operators: [198.51.100.0/24] } }
controllers: { ha: { enabled: true, virtualIP: 192.0.2.100/24, unicastPeers: auto } }
mesh: { network: 10.9.0.0/24 }`;

/** Renders the controllers with these numbers. Those in `running` are in service, and their status lists no overlay. */
async function render(
  numbers: readonly number[],
  running: readonly RenderedMachine[] = [],
  unlisted: readonly ClusterMember[] = [],
  { skip = [] as readonly string[], departures = [] as readonly Departure[] } = {},
) {
  const entries = numbers.map((number) => ({
    name: `c${number}`,
    role: "controller",
    mac: `52:54:00:00:00:0${number}`,
    address: `192.0.2.${number}`,
  }));
  const { cluster } = checkClusterFileOffline(`${HEAD}\nmachines: ${JSON.stringify(entries)}`, {
    file: "cluster.yaml",
    nowMs: 0,
  });
  if (cluster === undefined) throw new Error("the cluster file is invalid");
  const all = cluster.machines.map((machine, at) => {
    const current = running.find((one) => one.machine.name === machine.name);
    const publicKey = deriveWireguardPublicKey(
      wireguardPrivateKeyFromBytes(new Uint8Array(32).fill((numbers[at] ?? 0) * 8)),
    );
    const os = { booted: { version: "0.3.0" } };
    const status = { bootstrapped: current !== undefined, role: "controller", overlay: [], setup: {}, os };
    return {
      machine,
      current,
      status,
      client: { post: async () => ok({ json: { publicKey } }) },
    } as unknown as InspectedMachine;
  });
  const machines = all.filter(({ machine }) => !skip.includes(machine.name));
  const request = { skip: new Set(skip), remove: new Set(departures.map(({ name }) => name)) };
  const session = {
    cluster,
    request,
    initialPins: new Map(),
    record: { get: () => ({ machines: {} }) },
  } as unknown as ApplySession;
  const rendered = await renderDocuments(session, machines, {
    founder: running.length === 0 ? "c1" : undefined,
    members: ok(unlisted),
    departures,
  });
  if (!rendered.ok) throw new Error(rendered.error.message);
  return rendered.value;
}

const unicastPeersOf = (machines: readonly RenderedMachine[]) =>
  machines.map(({ document }) => document.ha.unicastPeers);

test("automatic unicast peers gain a new controller, and lose one only when it has left the cluster", async () => {
  const three = await render([3, 1, 2], await render([1, 2]));
  expect(unicastPeersOf(three)).toEqual([
    ["192.0.2.1", "192.0.2.2"],
    ["192.0.2.2", "192.0.2.3"],
    ["192.0.2.1", "192.0.2.3"],
  ]);
  const stillMember = await render([1, 3], three, [{ name: "c2", isController: true }]);
  expect(unicastPeersOf(stillMember)).toEqual([
    ["192.0.2.2", "192.0.2.3"],
    ["192.0.2.1", "192.0.2.2"],
  ]);
  expect(unicastPeersOf(await render([1, 3], three))).toEqual([["192.0.2.3"], ["192.0.2.1"]]);
});

test("a node whose status omits the overlay stays a peer of the others", async () => {
  const before = await render([1, 2, 3]);
  expect((await render([1, 2, 3], before)).map(({ text }) => text)).toEqual(before.map(({ text }) => text));
});

test("the firewall lets in a new machine, and drops one only when it has left the cluster", async () => {
  const membersOf = (machines: readonly RenderedMachine[]) =>
    new Set(machines.map(({ document }) => document.firewall?.members?.join(" ").replaceAll(/192\.0\.2\.|\/32/g, "")));
  const three = await render([1, 2, 3], await render([1, 2]));
  expect(membersOf(three)).toEqual(new Set(["1 2 3"]));
  expect(membersOf(await render([1, 2], three, [{ name: "c3", isController: true }]))).toEqual(new Set(["1 2 3"]));
  expect(membersOf(await render([1, 2], three))).toEqual(new Set(["1 2"]));
});

test("a skipped machine stays in the others' documents, while one that is removed in the same run goes", async () => {
  const four = await render([1, 2, 3, 4], await render([1, 2, 3, 4]));
  const skipped = await render([1, 2, 3, 4], four, [], { skip: ["c3"] });
  expect(skipped.map(({ document }) => document)).toEqual(four.toSpliced(2, 1).map(({ document }) => document));

  const departures = [{ name: "c4", traces: four[3]?.facts }] as Departure[];
  const [first] = await render([1, 2, 3], four, [{ name: "c4", isController: true }], { skip: ["c3"], departures });
  expect(first?.document).toEqual((await render([1, 2, 3], four))[0]?.document);
});
