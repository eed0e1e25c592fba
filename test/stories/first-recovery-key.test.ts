/** Tests that every command that sends a first document gives an encrypted node its recovery key first. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { type EncryptedNode, startEncryptedNode } from "./encrypted-node.ts";
import type { StoryNode } from "./story-node.ts";

setDefaultTimeout(120_000);

const PLAIN = "role: single\nnode: { name: c1 }\n";
const INSTALL = "install: { disk: { serial: A }, encrypt: tpm2 }";
const NOTICE = /saved the recovery key of c1: \/home\/ann\/\.corium\/recovery-keys\/c1_\S+\.key\nKEEP A COPY/;

let site: ClusterSite;
beforeEach(() => {
  site = createClusterSite();
  site.operator.put("plain.yaml", PLAIN);
  site.operator.put("encrypted.yaml", `${PLAIN}${INSTALL}\n`);
});
afterEach(() => site.close());

const storedKeys = () =>
  site.operator.paths("/home/ann/.corium/recovery-keys/").map((path) => site.operator.text(path));
const enroll = (node: StoryNode, flags: string) =>
  site.cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} ${flags}`);

describe("a live system", () => {
  let node: StoryNode;
  /** The key that the node held when each document arrived. */
  let keysAtDocument: (string | undefined)[];
  const heldKey = () => node.machine.text("/run/corium/recovery-key");

  beforeEach(async () => {
    node = await site.boot("c1", 11, { isLive: true, isClaimed: false });
    Object.assign(node.services, { install: {} });
    keysAtDocument = [];
    const add = node.state.documents.add.bind(node.state.documents);
    node.state.documents.add = (document) => {
      if (document.requester.kind === "operator") keysAtDocument.push(heldKey());
      return add(document);
    };
  });

  test("gets its key between the claim and the document", async () => {
    const { status, all } = await enroll(node, "-f encrypted.yaml");
    expect([status, all]).toEqual([0, expect.stringMatching(NOTICE)]);
    expect(keysAtDocument).toEqual(storedKeys());
    expect(all).not.toContain(heldKey() ?? "");
  });

  test("gets no key for a document without install.encrypt", async () => {
    expect((await enroll(node, "-f plain.yaml")).status).toBe(0);
    expect([heldKey(), storedKeys()]).toEqual([undefined, []]);
  });

  test("never starts on a document of its own in place of the given one", async () => {
    const findOwn = async () => ({ kind: "found", text: "role: single\n", origin: "a seed" });
    Object.assign(node.services.config, { findOwn });
    const result = await enroll(node, "-f encrypted.yaml --yes --own-patch");
    expect(result).toMatchObject({ status: 0, err: expect.stringContaining("no recovery key was sent") });
    expect(site.documentOf("c1")?.install?.encrypt).toBe("tpm2");
  });

  test("gets a key from apply, but not from a dry run or a declined plan", async () => {
    await enroll(node, "--name c1");
    await site.cctl("apply c1 -f encrypted.yaml --dry-run");
    await site.cctl("apply c1 -f encrypted.yaml", { answers: ["n"] });
    expect([heldKey(), storedKeys()]).toEqual([undefined, []]);
    expect((await site.cctl("apply c1 -f encrypted.yaml --yes")).err).toMatch(NOTICE);
    expect(keysAtDocument).toEqual(storedKeys());
  });

  test("gets a key from recovery-key, for a document that it already has", async () => {
    await enroll(node, "--name c1");
    expect((await site.cctl("luks recovery-system c1")).err).toMatch(NOTICE);
    expect(storedKeys()).toEqual([heldKey()]);
  });

  test("gets the same key again when cluster apply is repeated after a failure", async () => {
    await enroll(node, "--name c1");
    site.write(["c1"], `all: { cluster: { name: shop, endpoint: 10.0.0.50 }, ${INSTALL} }`);
    await site.apply("--dry-run");
    expect(storedKeys()).toEqual([]);
    const { files } = node.machine;
    const write = files.write.bind(files);
    files.write = async (path, ...rest) =>
      path.endsWith("config.yaml") ? fail("EIO", "I/O error") : write(path, ...rest);
    expect((await site.apply()).status).toBe(1);
    files.write = write;
    expect(await site.apply()).toMatchObject({ status: 0, err: expect.stringMatching(NOTICE) });
    expect([storedKeys(), keysAtDocument]).toEqual([[heldKey()], [heldKey()]]);
  });
});

describe("an encrypted node after a reset", () => {
  let node: EncryptedNode;
  beforeEach(async () => {
    node = await startEncryptedNode();
    await site.cctl("pki init");
  });
  afterEach(() => node.close());

  test("gets a key from enroll, even if the document has no install section", async () => {
    const { status, out, err } = await enroll(node, "-f plain.yaml -o json");
    expect([status, JSON.parse(out).enrolled, err]).toEqual([0, true, expect.stringMatching(NOTICE)]);
    expect(storedKeys()).toEqual([...node.validKeys()]);
    expect(node.state.documents.latest()?.text).toBe(PLAIN);
  });

  test("stays claimed if its key cannot be enrolled, and enroll says how to continue", async () => {
    node.hooks.beforeCommand = (line) => line.includes("luksAddKey") && "fail";
    expect((await enroll(node, "-f plain.yaml")).err).toContain("run: cctl apply c1 -f plain.yaml");
    expect(node.state.documents.latest()).toBeUndefined();
  });
});
