import { expect, test } from "bun:test";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { fakeK0s, k0sError } from "../../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";
import { formatPersistentVolumes } from "../../../test/support/local-volumes.ts";

test("a dry run names the claims on the dead node, and fails if it cannot list them", async () => {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.on("kubectl get nodes", '{"items": []}');
  const { state, call } = await fakeApi({ programs: { k0s: k0s.program } });
  recordBaseline(state, "role: controller+worker\nstorage: { type: sqlite }\nvolumes: { path: /srv/v }\n");
  const plan = () => call("POST", "/v1/lifecycle/remove-node?dryRun=true", { json: { node: "w1" } });
  const query = "kubectl get persistentvolumes";
  k0s.on(query, formatPersistentVolumes({ "/srv/v/pvc-1_shop_db": "w1", "/srv/v/pvc-2_shop_logs": "w2" }));
  expect((await plan()).json).toMatchObject({ volumeClaims: ["shop/db"] });
  k0s.on(query, k0sError("connection refused"));
  expect((await plan()).status).toBe(503);
});
