/** Tests that a node does nothing after a reset until it is claimed and given a document. */
import { describe, expect, test } from "bun:test";
import { findOwnDocument, readApiMode } from "../node/own-document.ts";
import { mintAuthority } from "../../lib/pki/issue.ts";
import { realRandom } from "../../lib/host/random.ts";
import { paths, plain, services, statusOf, world } from "../../test/support/first-boot.ts";
import { bootstrap } from "./bootstrap.ts";
import { nodeCollectors } from "../status/collectors.ts";
import { HELD } from "./obtain-document.ts";
import { storageInUse } from "../node/storage-in-use.ts";

const wiping = plain.replace("level: 1,", "level: 1, wipe: true,");

function createHeldNode(document: string) {
  const node = world(document);
  node.state.meta.set("held", "1");
  return node;
}
const claim = (node: ReturnType<typeof world>): void =>
  void node.state.claim.record({ operatorCA: "x", fingerprint: "SHA256:x", atMs: 1, by: "enroll" });

describe("a node on hold after a reset", () => {
  test("does not look for or apply its own document, and shows what it is waiting for", async () => {
    const node = createHeldNode(wiping);
    const found: string[] = [];
    const findDocument = async () => {
      found.push("looked");
      return { kind: "none" as const, notes: [] };
    };
    expect(await bootstrap(services(node, { findDocument }))).toBe(0);
    expect(statusOf(node)).toMatchObject({ state: "idle", message: HELD });
    expect([found, node.destroyed, node.state.operations.list()]).toEqual([[], [], []]);
  });

  test("keeps waiting after a claim without a document", async () => {
    const node = createHeldNode(wiping);
    claim(node);
    expect(await bootstrap(services(node))).toBe(0);
    expect(statusOf(node)).toMatchObject({ state: "idle", message: HELD });
    expect(node.destroyed).toEqual([]);
  });

  test("keeps waiting with a document but no claim, even if the document names an operator CA", async () => {
    const node = createHeldNode(plain);
    const { certificate } = await mintAuthority({ commonName: "ops", nowMs: Date.UTC(2026, 0, 1), random: realRandom });
    const text = `${plain}api:\n  enabled: true\n  operatorCA: |\n    ${certificate.trim().replaceAll("\n", "\n    ")}\n`;
    node.host.put(paths.config, text);
    const stopping = new AbortController();
    setTimeout(() => stopping.abort(), 50);
    expect(await bootstrap(services(node, { signal: stopping.signal }))).toBe(1);
    expect(node.state.claim.get()).toBeUndefined();
    expect(node.state.operations.list()).toEqual([]);
  });

  test("bootstraps once it has a claim and a document, and reuses its kept storage even with wipe set", async () => {
    const first = world(wiping);
    expect(await bootstrap(services(first))).toBe(0);
    expect(first.destroyed).toEqual(["A", "B"]);

    const node = createHeldNode(wiping);
    // A reset leaves the disks untouched and keeps the record that they belong to this node.
    for (const [serial, uuid] of first.members) node.members.set(serial, uuid);
    node.filesystem = first.filesystem;
    for (const each of first.state.owned.list()) node.state.owned.put(each);
    claim(node);
    node.host.put(paths.config, wiping);
    expect(await bootstrap(services(node))).toBe(0);
    expect([node.destroyed, node.isMounted, node.filesystem]).toEqual([[], true, first.filesystem]);
    expect(node.state.meta.get("held")).toBeUndefined();
    expect(node.state.baseline.get()).toBeDefined();
  });

  test("does not report or monitor kept arrays until a document has adopted them", async () => {
    const node = createHeldNode(plain);
    const disks = ["A", "B"].map((serial) => ({ serial, sizeBytes: 1 }));
    node.state.owned.put({ kind: "raid", name: "data", uuid: "a", disks });
    const names = () => storageInUse(node.state).map(({ name }) => name);
    const collectors = nodeCollectors(node.host, node.state, {
      hardware: async () => ({}),
      volumes: { read: Object.assign(async () => [], { forget: () => undefined }) },
      identities: async () => new Map(),
      peers: () => [],
      vip: () => ({}),
    });
    expect([names(), await collectors.arrays(undefined)]).toEqual([[], []]);
    node.state.meta.remove("held");
    expect([names(), (await collectors.arrays(undefined)).map(({ name }) => name)]).toEqual([["data"], ["data"]]);
  });

  test("monitors its arrays even if power was lost just as it entered service", async () => {
    const node = createHeldNode(wiping);
    claim(node);
    node.host.put(paths.config, wiping);
    expect(await bootstrap(services(node))).toBe(0);
    // Simulate losing the last write of that first boot.
    node.state.meta.set("held", "1");
    expect(storageInUse(node.state).map(({ name }) => name)).toEqual(["data"]);
  });

  test("ignores the API settings in its own document sources", async () => {
    const readMode = async (text: string, isClaimed: boolean) => {
      const node = createHeldNode(text);
      if (isClaimed) claim(node);
      const own = await findOwnDocument({ host: node.host, paths, state: node.state });
      return readApiMode(node.host, own, { isClaimed });
    };
    const closed = "role: single\napi: { enabled: false }\n";
    for (const isClaimed of [false, true]) expect((await readMode(closed, isClaimed)).isEnabled).toBe(true);
    expect((await readMode("role: single\napi: { enabled: true, insecure: true }\n", false)).isInsecure).toBe(false);
  });
});
