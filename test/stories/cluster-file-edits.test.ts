/** Tests that commands on a cluster that a file manages lead back to that file. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { mergeBlocks } from "../../config/cluster/merge.ts";
import { type MapTree, toPlainValue, toTree } from "../../config/cluster/tree.ts";
import { SSH_UNIT } from "../../provision/parts/set-services.ts";
import { activeFakeUnit } from "./story-node.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(240_000);

const SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl ann@laptop";
const PEER_KEY = "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=";
const REMINDER = "A cluster file manages";
const allWith = (fields: string): string => `all: { cluster: { name: shop, endpoint: 10.0.0.50 }, ${fields} }`;

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function succeed(line: string): Promise<string> {
  const { status, all } = await site.cctl(line);
  if (status !== 0) throw new Error(all);
  return all;
}

async function create(head = ""): Promise<void> {
  for (const { machine } of [await site.boot("c1", 11), await site.boot("w1", 21)])
    machine.unitTable.set(SSH_UNIT, { ...activeFakeUnit, activeState: "inactive" });
  site.write(["c1", "w1"], head);
  site.operator.put("ann.pub", SSH_KEY);
  await succeed("cluster apply -f cluster.yaml --yes");
}

const merge = (base: unknown, overlay: unknown): unknown =>
  toPlainValue(mergeBlocks(toTree(base ?? {}) as MapTree, toTree(overlay) as MapTree));

/** Merges the printed lines into the cluster file, as the operator is told to. */
function editFile(output: string): void {
  const file = parse(site.operator.text("cluster.yaml") ?? "");
  for (const line of output.match(/^ {2}(?:all|controllers|machines): .*/gm) ?? []) {
    const { machines = [], ...blocks } = parse(line);
    for (const [key, block] of Object.entries(blocks)) file[key] = merge(file[key], block);
    for (const { name, document } of machines) {
      const entry = file.machines.find((each: { name: string }) => each.name === name);
      entry.document = merge(entry.document, document);
    }
  }
  site.operator.put("cluster.yaml", JSON.stringify(file));
}

const isFileInSync = async (): Promise<boolean> =>
  /no change/.test((await site.apply("--dry-run")).all.trim().split("\n").at(-1) ?? "");

describe("the printed line makes the next cluster apply report no change", () => {
  test.each([
    ["cluster sans c1 --add k8s.example.net", "", "controllers: { cluster: { subjectAltNames: [ k8s.example.net ] } }"],
    [
      "cluster vrrp-peers c1 --add 10.0.0.3",
      "controllers: { ha: { enabled: true, virtualIP: 10.0.0.50/24, unicastPeers: [10.0.0.2] } }",
      "machines: [ { name: c1, document: { ha: { unicastPeers: [ 10.0.0.2, 10.0.0.3 ] } } } ]",
    ],
    ["access ssh add c1 w1 -f ann.pub", "", `all: { access: { ssh: [ ${SSH_KEY} ] } }`],
    ["access ssh add w1 -f ann.pub", "", "machines: [ { name: w1, document: { access: "],
    [
      `peer add w1 --key ${PEER_KEY} --allowed-ip 10.8.0.9/32`,
      "mesh: { network: 10.9.0.0/24 }",
      `{ wireguard: [ { name: wg0, peers: [ { publicKey: ${PEER_KEY}, allowedIPs: [ 10.8.0.9/32 ] } ] } ] }`,
    ],
  ])("after cctl %s", async (command, head, line) => {
    await create(head);
    const output = await succeed(`${command} --yes`);
    expect(output.replaceAll('"', "")).toContain(line);
    expect(await isFileInSync()).toBe(false);
    editFile(output);
    expect(await isFileInSync()).toBe(true);
  });

  test("after a new registry password, which is not printed", async () => {
    await create(allWith("registries: [{ host: r.example.net, user: u, password: first }]"));
    site.operator.put("new", "hunter2");
    const output = await succeed("cluster registry-password c1 w1 --registry r.example.net -f new --yes");
    expect(output).not.toContain("hunter2");
    expect(await isFileInSync()).toBe(false);
    editFile(output.replace(/<secret:registries[^>]*>/, "hunter2"));
    expect(await isFileInSync()).toBe(true);
  });
});

test("the revocation of an SSH key asks for no edit, because the file cannot undo it", async () => {
  await create(allWith(`access: { ssh: ["${SSH_KEY}"] }`));
  const { out, all } = await site.cctl("access ssh revoke -f ann.pub --yes -o json");
  expect(JSON.parse(out)).toHaveLength(2);
  expect(all).not.toContain(REMINDER);
  expect(await isFileInSync()).toBe(true);
});

test("nothing is printed if nothing changed, or if no cluster file manages the node", async () => {
  await create();
  expect(await succeed("access ssh add w1 -f ann.pub --dry-run")).not.toContain(REMINDER);
  expect((await site.cctl("access ssh add w1 -f ann.pub")).all).not.toContain(REMINDER);
  site.operator.drop("/home/ann/.corium/clusters/shop.json");
  expect(await succeed("access ssh add w1 -f ann.pub --yes")).not.toContain(REMINDER);
});

describe("cctl status -f", () => {
  const NODE_LIST = "/home/ann/.corium/config.yaml";

  test("finds a machine at the file's address while the store has its old one, and leaves the store as it is", async () => {
    await create();
    const stale = site.operator.text(NODE_LIST)?.replace(site.node("w1").address, "127.0.0.99:1") ?? "";
    site.operator.put(NODE_LIST, stale);
    expect(await succeed("status -f cluster.yaml")).toMatch(/^node +c1, .*, healthy, .*\nnode +w1, .*, healthy, /m);
    expect(site.operator.text(NODE_LIST)).toBe(stale);
  });

  test("reports the file's address as unreachable if the machine is still at the old one", async () => {
    await create();
    site.write(["c1", "w1"], "", { w1: { address: "127.0.0.99:1" } });
    expect(await site.cctl("status -f cluster.yaml")).toMatchObject({
      status: 3,
      out: expect.stringContaining("127.0.0.99:1"),
    });
  });
});
