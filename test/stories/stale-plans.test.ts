/** Tests what happens if a machine changes, or a second operator acts, while the first operator's question is open. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { CctlRunOptions } from "../support/run-cctl.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { startEncryptedNode } from "./encrypted-node.ts";
import type { StoryNode } from "./story-node.ts";

setDefaultTimeout(120_000);

const INSTALL = "install: { disk: { type: nvme }, wipe: true, encrypt: tpm2 }";
const BOB = { home: "/home/bob" };
const COMMANDS = ["apply c1 -f node.yaml", "cluster apply -f cluster.yaml"];

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

const agreeAfter = (beforeAnswer: () => unknown): CctlRunOptions => ({ answers: ["y"], beforeAnswer });
const keysOf = (user: string) =>
  site.operator.paths(`/home/${user}/.corium/recovery-keys/c1`).map((path) => site.operator.text(path));

/** Claims the node as c1, and gives Bob a copy of the store. */
async function claim(node: { readonly address: string; readonly fingerprint: string; code(): string }): Promise<void> {
  await site.cctl("pki init");
  await site.cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name c1`);
  for (const path of site.operator.paths("/home/ann/")) {
    if (site.operator.node(path)?.kind === "file")
      site.operator.put(path.replace("/ann/", "/bob/"), site.operator.text(path) ?? "", { mode: 0o600 });
  }
}

async function bootLive(install = INSTALL) {
  const node = await site.boot("c1", 11, { isLive: true, isClaimed: false });
  if (install.includes("encrypt")) Object.assign(node.services, { install: {} });
  await claim(node);
  site.operator.put("node.yaml", `role: single\nnode: { name: c1 }\n${install}\n`);
  site.write(["c1"], `all: { cluster: { name: shop, endpoint: 10.0.0.50 }, ${install} }`);
  return { ...node, heldKey: () => node.machine.text("/run/corium/recovery-key") };
}

describe.each(COMMANDS)("%s", (command) => {
  const STALE = { status: 1, err: expect.stringContaining("changed since the plan was made") };

  test("sends no document if the disk is exchanged while the question is open", async () => {
    const node = await bootLive();
    expect(
      await site.cctl(
        command,
        agreeAfter(() => (site.hooks.diskSerialOf = () => "other")),
      ),
    ).toMatchObject(STALE);
    expect(node.state.documents.list()).toEqual([]);
    expect((await site.cctl(`${command} --yes`)).status).toBe(0);
  });

  test("does not change a node that another operator has set up while the question is open", async () => {
    await bootLive("install: { disk: { type: nvme } }");
    expect(
      await site.cctl(
        command,
        agreeAfter(() => site.cctl(`${command} --yes`, BOB)),
      ),
    ).toMatchObject(STALE);
    expect(site.log).toEqual(["join c1"]);
  });

  test("tells only one of two operators to keep a recovery key, and the node has that key", async () => {
    const node = await bootLive();
    const [ann, bob] = await Promise.all([site.cctl(`${command} --yes`), site.cctl(`${command} --yes`, BOB)]);
    const told = Object.entries({ ann, bob }).filter(([, { err }]) => err.includes("KEEP A COPY"));
    expect(told.flatMap(([user]) => keysOf(user))).toEqual([node.heldKey()]);
  });
});

describe("enroll with a document", () => {
  async function enroll(duringInspection: (node: StoryNode) => unknown) {
    const node = await site.boot("c1", 11, { isLive: true, isClaimed: false });
    site.hooks.diskSerialOf = (name) => {
      duringInspection(node);
      return name;
    };
    site.operator.put("node.yaml", "role: single\ninstall: { disk: { type: nvme } }\n");
    return site.cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} -f node.yaml`);
  }

  test("prints the disks that the node has recorded", async () => {
    expect((await enroll(() => undefined)).out).toContain("node.yaml\n  /dev/vda: system; contains ext4\n");
  });

  test("is refused if the node starts on its own document while its disks are inspected", async () => {
    const { err } = await enroll(({ services }) =>
      Object.assign(services.bootstrap, { settled: async () => "running" }),
    );
    expect([err, site.documentOf("c1")?.role]).toEqual([expect.stringContaining("being provisioned"), undefined]);
  });
});

describe("recovery-key from two stores", () => {
  test("replaces the key that a live system holds only with --replace-held", async () => {
    const node = await bootLive();
    await site.cctl("luks recovery-system c1");
    const refused = await site.cctl("luks recovery-system c1 --yes", BOB);
    expect([refused.status, refused.err]).toEqual([
      1,
      expect.stringContaining("cctl luks recovery-system c1 --replace-held"),
    ]);
    expect([keysOf("ann"), keysOf("bob"), refused.err.includes("KEEP")]).toEqual([[node.heldKey()], [], false]);
    expect((await site.cctl("luks recovery-system c1 --replace-held", BOB)).status).toBe(0);
    expect(keysOf("bob")).toEqual([node.heldKey()]);
  });

  test("does not replace a key that was set while the question is open", async () => {
    const node = await startEncryptedNode();
    try {
      await claim(node);
      await site.cctl("luks recovery-system c1");
      const before = keysOf("ann");
      const refused = await site.cctl(
        "luks recovery-system c1",
        agreeAfter(() => site.cctl("luks recovery-system c1 --yes", BOB)),
      );
      expect(refused).toMatchObject({ status: 1, err: expect.stringContaining("in the meantime") });
      expect([keysOf("ann"), keysOf("bob")]).toEqual([before, [...node.validKeys()]]);
      expect((await site.cctl("luks recovery-system c1 --yes")).status).toBe(0);
    } finally {
      await node.close();
    }
  });
});
