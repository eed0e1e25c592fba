/** Tests a change of `kubernetes.encryptSecrets` from the apply to the last rewritten Secret. */
import { afterEach, describe, expect, test } from "bun:test";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { announceSecretFormChange } from "../../k0s/secret-encryption/reconcile.ts";
import { ENCRYPTION_FILES, ENCRYPTION_MARKER_FILE } from "../../k0s/secret-encryption/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { beginOperation } from "../../state/runner.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../../test/support/apply-test-node.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { FakeSecretStore, SAMPLE_SECRET } from "../../test/support/fake-secret-store.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createSecretEncryptionWatcher } from "./secret-encryption-watch.ts";

afterEach(cleanUpApplyTestNodes);

const ON = "role: controller\n";
const OFF = `${ON}kubernetes: { encryptSecrets: false }\n`;
const OWN_FILE = `${ON}k0s: { patch: { spec: { api: { extraArgs: { encryption-provider-config: /own } } } } }\n`;

async function addController(store: FakeSecretStore, text: string, { name = "n1", key = "shared", config = "" } = {}) {
  const { fake: host, dependencies } = createApplyTestNode(text);
  const { state } = dependencies;
  const baseline = state.baseline.get();
  if (baseline !== undefined) state.baseline.set({ ...baseline, hostname: name });
  if (config !== "") host.put(K0S_CONFIG_PATH, config);
  await store.addController(host, name, key);
  const slot = { release: undefined as string | undefined, isStuck: false, configWhenDisabled: "" };
  const keylessSlot = {
    find: async () => ok(slot.release),
    async disable() {
      if (slot.isStuck) return fail("no-slot", "the ESP is read-only");
      if (slot.release !== undefined) slot.configWhenDisabled = host.text(K0S_CONFIG_PATH) ?? "";
      slot.release = undefined;
      return ok(undefined);
    },
  };
  const readKnown = createCurrentDocumentReader(state);
  const ports = { host, state, keylessSlot, memoryPath: "/run/corium/secret-encryption.json", emit() {} };
  const startWatcher = () => createSecretEncryptionWatcher({ ...ports, document: () => readKnown()?.document });
  let watcher = startWatcher();
  const request = { requester: { kind: "local" }, acknowledgesPatch: true } as const;
  return {
    host,
    slot,
    dependencies,
    status: () => watcher.status(),
    problems: () => watcher.healthProblems(),
    isMarked: () => host.text(ENCRYPTION_MARKER_FILE) !== undefined,
    restartDaemon: () => void (watcher = startWatcher()),
    apply: async (next: string, isDryRun = false) =>
      JSON.stringify(await handleApplyRequest({ ...dependencies, keylessSlot }, { ...request, text: next, isDryRun })),
    async poll() {
      await host.clock.sleep(300_000);
      await watcher.round();
      return watcher.status();
    },
  };
}

async function createCluster(text = OFF) {
  const store = new FakeSecretStore();
  const node = await addController(store, text);
  await node.poll();
  return { store, node };
}

describe("the apply", () => {
  test("announces the end of the rollback, and disables the slot before it writes k0s.yaml", async () => {
    const { store, node } = await createCluster();
    node.slot.release = "0.2.1";
    expect(await node.apply(ON, true)).toContain("ENDS THE ROLLBACK to release 0.2.1");
    expect([node.slot.release, node.isMarked(), store.record]).toEqual(["0.2.1", false, undefined]);
    expect(await node.apply(ON)).toContain("reconciled");
    expect([node.slot.configWhenDisabled.includes(ENCRYPTION_FILES.plain), node.isMarked()]).toEqual([true, true]);
  });

  test("changes nothing if the slot cannot be disabled", async () => {
    const { node } = await createCluster();
    node.slot.isStuck = true;
    expect(await node.apply(ON)).toContain("nothing was changed: the ESP is read-only");
    expect(node.host.text(K0S_CONFIG_PATH)).toContain(ENCRYPTION_FILES.plain);
  });

  test("is refused if the running API server has not loaded the key", async () => {
    const node = await addController(new FakeSecretStore(), OFF, { config: "spec: {}" });
    expect(await node.apply(ON, true)).toMatch(/has not loaded the key.*cctl reboot/);
    const { node: own } = await createCluster(OWN_FILE);
    expect(await own.apply(ON, true)).toMatch(/has not loaded the key.*in a change of its own/);
  });

  test("is refused while Kubernetes is down, unlike any other change", async () => {
    const { store, node } = await createCluster();
    store.isDown = true;
    expect(await node.apply(ON, true)).toContain("while Kubernetes is down");
    expect(await node.apply(OWN_FILE, true)).toContain("planned");
  });

  test("is refused for one of several controllers", async () => {
    const { store, node } = await createCluster();
    store.members.push("n2");
    expect(await node.apply(ON, true)).toContain('"reason":"coordinated"');
  });

  test("stops at a controller whose sa.key differs from another's", async () => {
    const { store, node } = await createCluster();
    const other = await addController(store, OFF, { name: "n2", key: "replaced" });
    const document = makeDocument({ role: "controller" });
    expect((await announceSecretFormChange(node.host, { hostname: "n1", document }, "encrypted")).ok).toBe(true);
    expect(await announceSecretFormChange(other.host, { hostname: "n2", document }, "encrypted")).toMatchObject({
      error: { message: expect.stringContaining("n1 has another sa.key") },
    });
  });

  test("accepts the patch's own file only once every Secret is decrypted", async () => {
    const { node } = await createCluster(ON);
    expect(await node.apply(OWN_FILE, true)).toContain("cannot read the Secrets");
    await node.apply(OFF);
    expect(await node.apply(OWN_FILE, true)).toContain("cannot read the Secrets");
    await node.poll();
    expect(await node.apply(OWN_FILE, true)).toContain("planned");
  });
});

describe("the watch", () => {
  test("leaves a cluster alone that has never turned encryption on", async () => {
    const { store, node } = await createCluster();
    node.slot.release = "0.2.1";
    expect([await node.poll(), store.record, node.isMarked()]).toEqual([undefined, undefined, false]);
    expect(node.slot.release).toBe("0.2.1");
  });

  test("rewrites every Secret and Chart in both directions, and never reports the result early", async () => {
    const { store, node } = await createCluster();
    await node.apply(ON);
    expect([node.status(), store.forms()]).toEqual(["encrypting", ["plain"]]);
    expect([await node.poll(), store.forms()]).toEqual(["encrypted", ["encrypted"]]);
    await node.apply(OFF);
    expect([node.status(), node.isMarked()]).toEqual(["decrypting", true]);
    expect([await node.poll(), store.forms(), node.isMarked()]).toEqual([undefined, ["plain"], false]);
  });

  test("finishes a rewrite that a power loss has interrupted", async () => {
    const { store, node } = await createCluster();
    await node.apply(ON);
    store.onPatch = () => void (store.isDown = true);
    expect([await node.poll(), store.forms()]).toEqual(["encrypting", ["encrypted", "plain"]]);
    node.restartDaemon();
    expect(await node.poll()).toBe("unknown");
    [store.isDown, store.onPatch] = [false, undefined];
    expect([await node.poll(), store.forms()]).toEqual(["encrypted", ["encrypted"]]);
  });

  test("names a Secret that cannot be rewritten, and rewrites the others", async () => {
    const { store, node } = await createCluster();
    await node.apply(ON);
    store.onPatch = (path) => (path === SAMPLE_SECRET ? 403 : undefined);
    expect([await node.poll(), await node.poll()]).toEqual(["encrypting", "encrypting"]);
    expect([...store.objects.values()]).toEqual(["plain", "encrypted", "encrypted"]);
    expect(node.problems()).toMatchObject([{ cause: expect.stringContaining("the Secret shop/a: status 403") }]);
  });

  test("does not report all Secrets as encrypted while another controller writes plain text", async () => {
    const { store, node } = await createCluster(ON);
    const other = await addController(store, OFF, { name: "n2" });
    other.slot.release = "0.2.1";
    expect([await other.poll(), await node.poll()]).toEqual(["decrypting", "encrypting"]);
    expect<unknown>([other.isMarked(), other.slot.release, store.forms()]).toEqual([true, undefined, ["encrypted"]]);
  });

  test("rewrites nothing when a controller joins with the same setting", async () => {
    const { store, node } = await createCluster(ON);
    store.onPatch = () => 500;
    const other = await addController(store, ON, { name: "n2" });
    expect([await other.poll(), await node.poll()]).toEqual(["encrypted", "encrypted"]);
  });

  test("does not record the result if a controller has begun to change during the rewrite", async () => {
    const { store, node } = await createCluster();
    await node.apply(ON);
    const own = { hostname: "n1", document: makeDocument({ role: "controller" }) };
    store.onPatch = () => announceSecretFormChange(node.host, own, "plain").then(() => undefined);
    expect([await node.poll(), store.record?.["stored"]]).toEqual(["encrypting", "mixed"]);
  });

  test("waits while an apply runs, and while k0s has not loaded the setting", async () => {
    const store = new FakeSecretStore();
    const config = `spec: { api: { extraArgs: { encryption-provider-config: ${ENCRYPTION_FILES.plain} } } }`;
    expect(await (await addController(store, ON, { config })).poll()).toBe("encrypting");
    const node = await addController(store, ON);
    beginOperation(node.dependencies, "apply", { kind: "local" }, []);
    expect([await node.poll(), store.record]).toEqual(["unknown", undefined]);
  });
});
