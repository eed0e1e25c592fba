import { afterEach, expect, test } from "bun:test";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../test/support/apply-test-node.ts";
import { fakeK0s, k0sError } from "../test/support/fake-k0s.ts";
import {
  DATA_DISK_MOUNTINFO,
  VOLUMES_ON_DISK,
  WORKER_FIELDS,
  formatNodeDocument,
  formatPersistentVolumes,
} from "../test/support/local-volumes.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

const DIRECTORY = "/var/lib/volumes/pvc-1_shop_db";
const QUERY = "kubectl get persistentvolumes";
const PLANNED = { answer: { status: "planned", restarted: [] } };
const REFUSED = { status: 409, body: { reason: "volumes", error: expect.stringContaining("claims: shop/db;") } };

function createNode(fields: object) {
  const k0s = fakeK0s({ slowness: 0 });
  const { fake, dependencies } = createApplyTestNode(formatNodeDocument(fields), k0s, { isInMemory: true });
  const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: true } as const;
  const plan = (volumes: object | undefined) =>
    handleApplyRequest(dependencies, { ...request, text: formatNodeDocument({ ...fields, volumes }) });
  return { k0s, fake, plan };
}

test("turns volumes on without a restart, and says on which disk they are", async () => {
  const consequences = expect.arrayContaining(["volumes.path /var/lib/volumes is on the system disk"]);
  expect(await createNode({}).plan({})).toMatchObject({ answer: { ...PLANNED.answer, consequences } });
});

const CHANGES: [string, object | undefined][] = [
  ["changes the path", { path: "/srv/v" }],
  ["removes the block", undefined],
];

test.each(CHANGES)("a controller %s only if it knows that no node has a volume", async (_, volumes) => {
  const { k0s, plan } = createNode({ volumes: {} });
  k0s.on(QUERY, formatPersistentVolumes({ [DIRECTORY]: "w1" }));
  expect(await plan(volumes)).toMatchObject(REFUSED);
  expect(await plan({ images: { helper: "h:1" } })).toMatchObject(PLANNED);
  for (const response of [k0sError("connection refused"), '{"items": [']) {
    k0s.on(QUERY, response);
    expect(await plan(volumes)).toMatchObject({ status: 503, body: { reason: "kubernetes" } });
  }
  k0s.on(QUERY, formatPersistentVolumes({ "/opt/local-path-provisioner/pvc-2_shop_own": "w1" }));
  expect(await plan(volumes)).toMatchObject(PLANNED);
});

test.each(CHANGES)("a worker %s only while its directory has no volume", async (_, volumes) => {
  const { fake, plan } = createNode({ ...WORKER_FIELDS, volumes: {} });
  expect(await plan(volumes)).toMatchObject(PLANNED);
  fake.put(`${DIRECTORY}/rows`, "1");
  expect(await plan(volumes)).toMatchObject(REFUSED);
});

test("a worker keeps its path while the disk is not mounted", async () => {
  const { fake, plan } = createNode({ ...WORKER_FIELDS, ...VOLUMES_ON_DISK });
  fake.put("/proc/self/mountinfo", "");
  expect(await plan({})).toMatchObject({ body: { reason: "not-mounted" } });
  fake.put("/proc/self/mountinfo", DATA_DISK_MOUNTINFO);
  expect(await plan({})).toMatchObject(PLANNED);
});

test("a controller that may have peers does not turn volumes on alone", async () => {
  const { k0s, plan } = createNode({ role: "controller" });
  k0s.on("etcd member-list", k0sError("no leader"));
  expect(await plan({})).toMatchObject({ body: { reason: "coordinated" } });
});

test("leads to a new path through a backup and a restore", async () => {
  const { k0s, plan } = createNode({ volumes: {} });
  k0s.on(QUERY, formatPersistentVolumes({ [DIRECTORY]: "w1" }));
  const error = expect.stringMatching(/backup\.volumes.*cctl volume backup.*delete the claims.*cctl volume restore/);
  expect(await plan({ path: "/srv/v" })).toMatchObject({ body: { error } });
});
