import { expect, setDefaultTimeout, test } from "bun:test";
import { runK0sCommand } from "../../../k0s/call.ts";
import { readChartPresences } from "../../../k0s/objects/query.ts";
import { isOperationFinished } from "../../../api/records.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeK0s } from "../../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

setDefaultTimeout(120_000);

const PATH = "/v1/addons/web/remove";
const HELM_ANNOTATIONS = { "meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "apps" };
const LABELS = { "app.kubernetes.io/instance": "web" };
const claim = (name: string, more: object) => ({
  metadata: { name, namespace: "apps", ...more },
  spec: { volumeName: name },
});
const RETAINED = { metadata: { name: "logs" }, spec: { persistentVolumeReclaimPolicy: "Retain" } };

/**
 * Creates a single node with the add-ons web and db. The test owns the volume claims, which exist until it removes
 * them.
 */
async function controller(claims: object[] = [], isBroken = false) {
  const k0s = fakeK0s({ slowness: 0 });
  if (isBroken) k0s.charts.fails = () => "no matches for kind";
  k0s.on("kubectl get persistentvolumeclaims", () => JSON.stringify({ items: claims }));
  k0s.on("kubectl get persistentvolumes", JSON.stringify({ items: [RETAINED] }));
  const api = await fakeApi({ programs: { k0s: k0s.program } });
  const { fake: host, state, call } = api;
  recordBaseline(state, "role: single\n");
  const charts = ["web", "db"].map((name) => ({ name, namespace: "apps", chartname: `r/${name}` }));
  host.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts } } } }));
  await runK0sCommand(host, ["install", "controller", "--single"]);
  await host.systemd.start("k0scontroller.service");
  const plan = async () => (await call("POST", `${PATH}?dryRun=true`, { json: {} })).json;
  const remove = async () => {
    const response = await call("POST", PATH, { json: { confirmation: (await plan())["confirmation"] } });
    expect(response.status).toBe(202);
    while (!state.operations.list().every(({ phase }) => isOperationFinished(phase))) await Bun.sleep(1);
    return state.operations.list()[0];
  };
  return { k0s, host, state, call, plan, remove };
}

test("lists the release's volumes in the plan, and removes nothing without that plan's confirmation", async () => {
  const claims = [
    claim("data", { annotations: HELM_ANNOTATIONS }),
    claim("logs", { annotations: HELM_ANNOTATIONS }),
    claim("keep", { annotations: { ...HELM_ANNOTATIONS, "helm.sh/resource-policy": "keep" } }),
    { ...claim("local", { annotations: HELM_ANNOTATIONS }), spec: { storageClassName: "corium-local" } },
    claim("set-0", { labels: LABELS }),
    claim("set-1", { labels: LABELS, ownerReferences: [{ kind: "StatefulSet" }] }),
    claim("elsewhere", { labels: LABELS, namespace: "shop" }),
  ];
  const { k0s, call, plan } = await controller(claims);
  const { volumes, confirmation } = await plan();
  expect(volumes).toEqual([
    "volume claim apps/data is deleted, and its data is then PERMANENTLY LOST",
    "volume claim apps/keep and its data are kept",
    "volume claim apps/local is deleted, and its data is ERASED after seven days, or earlier for lack of space",
    "volume claim apps/logs is deleted, and its volume is retained",
    "volume claim apps/set-0 and its data are kept",
    "volume claim apps/set-1 is deleted if its owner is deleted, and its data is then PERMANENTLY LOST",
  ]);
  expect((await call("POST", PATH, { json: { confirmation }, as: operatorCaller("operator") })).status).toBe(403);
  claims.push(claim("late", { annotations: HELM_ANNOTATIONS }));
  for (const json of [{}, { confirmation }]) expect((await call("POST", PATH, { json })).status).toBe(409);
  expect((await call("POST", "/v1/addons/wbe/remove", { json: {} })).json["error"]).toContain("web, db");
  expect(k0s.charts.objects.get("web")).not.toHaveProperty("leavingSinceMs");
});

test.each([false, true])(
  "removes only the named add-on, so that an apply sees it as gone (never installed: %p)",
  async (isBroken) => {
    const { host, state, remove } = await controller([claim("set-0", { labels: LABELS })], isBroken);
    expect(await remove()).toMatchObject({ kind: "addon-remove", phase: "succeeded" });
    expect([...(await readChartPresences(host, ["web", "db"])).values()]).toEqual([{ is: "gone" }, { is: "there" }]);
    expect(state.events.last().map(({ kind }) => kind)).toContain("addon-removed");
  },
);

test("fails while a volume claim that Helm should delete still exists", async () => {
  const { remove } = await controller([claim("data", { annotations: HELM_ANNOTATIONS })]);
  expect(await remove()).toMatchObject({
    phase: "failed",
    failureReason: expect.stringContaining("apps/data still exists"),
  });
});
