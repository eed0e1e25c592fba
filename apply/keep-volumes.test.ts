import { afterEach, expect, test } from "bun:test";
import { formatApplyResult } from "../cctl/output/plan.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../test/support/apply-test-node.ts";
import { isLeftToProvisioner, serveAddonVolumes } from "../test/support/fake-addon-volumes.ts";
import { fakeK0s } from "../test/support/fake-k0s.ts";
import { formatNodeDocument } from "../test/support/local-volumes.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

const formatDocument = (version: string, more: object = {}): string =>
  formatNodeDocument({
    volumes: {},
    addons: [{ name: "shop", chart: "oci://r.example.com/shop", namespace: "shop", version }],
    ...more,
  });

function createNode() {
  const { fake, dependencies } = createApplyTestNode(formatDocument("1.0.0"), fakeK0s({ slowness: 0 }));
  const request = { requester: { kind: "local" }, acknowledgesPatch: true } as const;
  const apply = (text: string, isDryRun = false) => handleApplyRequest(dependencies, { ...request, text, isDryRun });
  const isWritten = (): boolean => fake.text("/etc/k0s/k0s.yaml")?.includes("2.0.0") === true;
  return { ...serveAddonVolumes(fake), apply, isWritten };
}

test("the plan of an upgrade says what happens to a dropped claim, and changes no volume", async () => {
  const { uploads, apply } = createNode();
  const consequences = expect.arrayContaining([expect.stringContaining("corium-local keeps its data")]);
  expect(await apply(formatDocument("2.0.0"), true)).toMatchObject({ answer: { consequences } });
  expect(isLeftToProvisioner(uploads)).toBe(true);
});

test("guards a volume before k0s gets the new chart, and names it in the result", async () => {
  const { cluster, uploads, apply, isWritten } = createNode();
  let wasGuarded = false;
  cluster.onRequest = () => {
    if (!isWritten() || cluster.claims.length === 0) return;
    wasGuarded = !isLeftToProvisioner(uploads);
    cluster.runHelm();
    cluster.deleteClaims();
  };
  const outcome = await apply(formatDocument("2.0.0"));
  expect(wasGuarded).toBe(true);
  expect(outcome.kind === "answer" && formatApplyResult(outcome.answer)).toMatch(
    /claim shop\/uploads, and its data is kept on w1 .*create a claim with that name.*kubectl patch pv pvc-1/,
  );
});

test("refuses an upgrade if a volume cannot be guarded, but not another change that restarts k0s", async () => {
  const { cluster, apply, isWritten } = createNode();
  cluster.isReadOnly = true;
  const error = expect.stringMatching(/nothing was changed: failed to protect .*database space exceeded/);
  expect(await apply(formatDocument("2.0.0"))).toMatchObject({ status: 503, body: { reason: "volumes", error } });
  expect(isWritten()).toBe(false);
  const k0s = { patch: { spec: { api: { extraArgs: { v: "2" } } } } };
  expect(await apply(formatDocument("1.0.0", { k0s }))).toMatchObject({ answer: { restarted: ["k0scontroller"] } });
});

test("applies a change of an add-on while Kubernetes is down", async () => {
  const { cluster, apply, isWritten } = createNode();
  cluster.onRequest = () => void (cluster.isDown = !isWritten());
  expect(await apply(formatDocument("2.0.0"))).toMatchObject({ answer: { status: "reconciled" } });
});
