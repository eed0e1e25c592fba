import { describe, expect, test } from "bun:test";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { openCctlStore } from "./store.ts";

const fingerprint = `SHA256:${"A".repeat(43)}`;

const otherFingerprint = `SHA256:${"B".repeat(43)}`;

const { clock } = fakeHost();

describe("the store", () => {
  test("pins are found by address in any spelling and by name", async () => {
    const store = openCctlStore(fakeHost().files, "/home/ann/.corium");
    expect((await store.pin({ address: "10.0.0.5:7443", fingerprint, name: "node1" }, clock)).ok).toBe(true);
    expect((await store.pin({ address: "[fd00::1]:7443", fingerprint }, clock)).ok).toBe(true);
    for (const text of ["node1", "10.0.0.5", "10.0.0.5:7443", "fd00::1"]) {
      const target = await store.resolve(text);
      expect(target.ok && target.value.pinned?.fingerprint).toBe(fingerprint);
    }
    const other = await store.resolve("10.0.0.6");
    expect(other).toEqual({ ok: true, value: { address: { host: "10.0.0.6", port: 7443 } } });
  });

  test("a name shared by two nodes resolves to neither", async () => {
    const store = openCctlStore(fakeHost().files, "/s");
    await store.pin({ address: "10.0.0.5:7443", fingerprint, name: "node1" }, clock);
    await store.pin({ address: "10.0.0.6:7443", fingerprint: otherFingerprint, name: "node1" }, clock);
    const target = await store.resolve("node1");
    expect(!target.ok && target.error.message).toBe("2 nodes are named 'node1'");
    expect((await store.forget("node1", clock)).ok).toBe(false);
    expect((await store.forget("10.0.0.5", clock)).ok).toBe(true);
    const left = await store.resolve("node1");
    expect(left.ok && left.value.address.host).toBe("10.0.0.6");
  });

  test("a node pinned at a new address keeps its name and remains one node", async () => {
    const store = openCctlStore(fakeHost().files, "/s");
    await store.pin({ address: "10.0.0.5:7443", fingerprint, name: "node1" }, clock);
    await store.pin({ address: "10.0.0.7:7443", fingerprint: otherFingerprint, name: "node2" }, clock);
    for (const [address, name] of [
      ["10.0.0.6:7443", undefined],
      ["10.0.0.8:7443", "node1"],
    ] as const) {
      const pinned = await store.pin({ address, fingerprint, ...(name && { name }) }, clock);
      expect(pinned).toEqual({ ok: true, value: "node1" });
      const target = await store.resolve("node1");
      expect(target.ok && target.value.pinned).toEqual({ address, fingerprint, name: "node1" });
    }
    const other = await store.resolve("node2");
    expect(other.ok && other.value.address.host).toBe("10.0.0.7");
    // The node may still respond at its old address too.
    const old = await store.resolve("10.0.0.5");
    expect(old.ok && old.value.pinned?.fingerprint).toBe(fingerprint);
  });

  test("enrolling a replaced node again replaces its fingerprint", async () => {
    const host = fakeHost();
    const store = openCctlStore(host.files, "/s");
    await store.pin({ address: "10.0.0.5:7443", fingerprint }, clock);
    await store.pin({ address: "10.0.0.5:7443", fingerprint: `SHA256:${"B".repeat(43)}` }, clock);
    expect(host.text("/s/config.yaml")).toBe(
      `# Kept by cctl: the fingerprint each node is known by.\nnodes:\n  10.0.0.5:7443:\n    fingerprint: SHA256:${"B".repeat(43)}\n`,
    );
  });

  test("keys have mode 0600 in a 0700 directory, and are refused if others can read them", async () => {
    const host = fakeHost();
    const store = openCctlStore(host.files, "/s");
    await store.write("key", "PRIVATE");
    expect(host.node("/s/client.key")?.mode).toBe(0o600);
    expect(host.node("/s")?.mode).toBe(0o700);
    const read = await store.readKey("key");
    expect(read.ok && read.value?.reveal()).toBe("PRIVATE");
    host.put("/s/client.key", "PRIVATE", { mode: 0o640 });
    const refused = await store.readKey("key");
    expect(!refused.ok && refused.error.message).toBe("private key /s/client.key is accessible to other users");
  });

  test.each(["nodes: [", "nodes: 1\n", "- x\n", "nodes:\n  a:1:\n    fingerprint: SHA256:short\n"])(
    "reports a damaged config file: %j",
    async (text) => {
      const host = fakeHost();
      host.put("/s/config.yaml", text);
      const nodes = await openCctlStore(host.files, "/s").nodes();
      expect(!nodes.ok && nodes.error.message).toContain("/s/config.yaml is invalid");
    },
  );
});

test("concurrent runs of pki init create exactly one CA", async () => {
  const host = fakeHost();
  const results = await Promise.all([1, 2, 3].map(() => runCctl(host, ["pki", "init"])));
  expect(results.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([0, 1, 1]);
  const first = results.find(({ status }) => status === 0);
  expect(first?.out).toContain(fingerprintOfPem(host.text("/home/ann/.corium/operator-ca.pem") ?? "") ?? "no CA");
  expect(results.filter(({ err }) => err.includes("an operator CA already exists"))).toHaveLength(2);
});

test("keeps all nodes that are pinned concurrently", async () => {
  const host = fakeHost();
  const addresses = Array.from({ length: 12 }, (_, at) => `10.0.0.${at + 1}:7443`);
  // Each pin opens its own store, as separate cctl processes would.
  await Promise.all(
    addresses.map((address) => openCctlStore(host.files, "/s").pin({ address, fingerprint }, host.clock)),
  );
  const known = await openCctlStore(host.files, "/s").nodes();
  expect(known.ok && known.value.map(({ address }) => address).toSorted()).toEqual(addresses.toSorted());
  expect(host.text("/s/config.yaml.lock")).toBeUndefined();
});

test("removes a stale lock left by a killed cctl", async () => {
  const host = fakeHost();
  host.put("/s/config.yaml.lock", "");
  const store = openCctlStore(host.files, "/s");
  await store.pin({ address: "10.0.0.5:7443", fingerprint }, host.clock);
  expect(await store.nodes()).toEqual({ ok: true, value: [{ address: "10.0.0.5:7443", fingerprint }] });
  expect(host.text("/s/config.yaml.lock")).toBeUndefined();
});

describe("a store that Corium-OS wrote", () => {
  const key = "-----BEGIN EC PRIVATE KEY-----\nAA==\n-----END EC PRIVATE KEY-----\n";
  const config = `nodes:\n    10.0.0.5:7443:\n        fingerprint: ${fingerprint}\n`;
  const createHost = (files: Record<string, string>) => {
    const host = fakeHost();
    for (const [name, text] of Object.entries(files)) host.put(`/home/ann/.corium/${name}`, text, { mode: 0o600 });
    return host;
  };

  test.each<[string, Record<string, string>]>([
    ["with a CA", { "operator-ca.pem": "x", "operator-ca.key": key, "client.key": key, "config.yaml": config }],
    ["with only a CA key", { "operator-ca.key": key }],
    ["with a client certificate only", { "client.crt": "x", "client.key": key, "config.yaml": config }],
  ])("%s is never changed", async (_name, files) => {
    const host = createHost(files);
    const snapshot = () => host.paths("/home/ann/.corium/").map((path) => [path, host.text(path)]);
    const before = snapshot();
    for (const argv of [
      ["pki", "issue"],
      ["backup", "key"],
      ["trust", "10.0.0.6", "--fingerprint", fingerprint],
    ]) {
      const { status, err } = await runCctl(host, argv);
      expect([argv, status, err]).toEqual([argv, 1, expect.stringContaining("was written by another program")]);
    }
    expect((await runCctl(host, ["pki", "init"])).status).toBe(1);
    expect(snapshot()).toEqual(before);
  });

  test("is not overwritten when the key that would identify it cannot be read", async () => {
    const host = fakeHost({ files: { "/s/operator-ca.key/is-a-directory": "" } });
    expect((await openCctlStore(host.files, "/s").write("certificate", "new")).ok).toBe(false);
    expect(host.text("/s/client.crt")).toBeUndefined();
  });

  test("is not confused with our own store, in which the keys came from OpenSSL", async () => {
    const header = "# Kept by cctl: the fingerprint each node is known by.\n";
    const host = createHost({ "operator-ca.key": key, "client.key": key, "config.yaml": header + config });
    expect((await runCctl(host, ["trust", "10.0.0.6", "--fingerprint", otherFingerprint])).status).toBe(0);
  });
});
