import { expect, test } from "bun:test";
import { decodeMessage, encodeMessage } from "../../../k0s/pods/protobuf.ts";
import { fail } from "../../../lib/core/app-error.ts";
import type { GrpcClient } from "../../../lib/core/ports.ts";
import { ok } from "../../../lib/core/result.ts";
import { beginOperation } from "../../../state/runner.ts";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { createSpaceTestNode } from "../../../test/support/space-fixture.ts";

const EMPTY_DIR = "/var/lib/k0s/kubelet/pods/u1/volumes/kubernetes.io~empty-dir/cache";
const DIRECTORIES = ["/srv/shop", "/srv/mixed/nfs", "/etc/k0s", "/var/corium/upgrade", "/var/log/pods/shop_web_u1"];

async function createNode(options: Parameters<typeof createSpaceTestNode>[0] = {}) {
  const node = createSpaceTestNode(options);
  for (const directory of [...DIRECTORIES, EMPTY_DIR]) node.fake.put(`${directory}/file`, "");
  await node.fake.files.symlink("/var/lib/k0s/db", "/srv/link");
  const api = await fakeApi({ space: node.space });
  const remove = (path: string, query = "") => api.call("POST", `/v1/space/delete${query}`, { json: { path } });
  return { ...node, api, remove };
}

test("lists each volume, names an emptyDir's pod, and stays out of other filesystems", async () => {
  const { api, callsOf } = await createNode();
  const { consumers } = (await api.call("GET", "/v1/space")).json;
  for (const expected of [
    { path: "/srv/shop", kind: "volume" },
    { path: EMPTY_DIR, kind: "volume", pod: "shop/web" },
    { path: "/var/lib/k0s/db", kind: "datastore" },
    { path: "/var/log/pods", kind: "logs" },
  ])
    expect(consumers).toContainEqual(expect.objectContaining(expected));
  expect(callsOf("du")[0]).toContain("--exclude=/srv/mixed/nfs");
});

test.each([
  ["", "argument"],
  ["/", "argument"],
  ["srv/shop", "argument"],
  ["/srv/../var/lib/k0s/db", "argument"],
  ["/srv/link", "argument"],
  ["/srv/absent", "missing"],
  ["/etc/k0s", "outside"],
  ["/srv/mixed/nfs/file", "outside"],
  ["/srv/mixed", "mounted"],
  ["/var", "in-use"],
  ["/var/lib", "in-use"],
  ["/var/lib/k0s/pki", "in-use"],
  ["/var/lib/k0s/db/state.db", "in-use"],
])("refuses to delete '%s'", async (path, reason) => {
  const { remove, callsOf } = await createNode();
  expect((await remove(path)).json["reason"]).toBe(reason);
  expect(callsOf("find")).toEqual([]);
});

test("deletes nothing in a dry run, or without the mount table", async () => {
  const { remove, callsOf, fake } = await createNode();
  expect((await remove("/srv/shop/", "?dryRun")).json["removed"]).toEqual([
    { name: "everything in /srv/shop", sizeBytes: 4096 },
  ]);
  fake.drop("/proc/self/mountinfo");
  expect((await remove("/srv/shop")).json["reason"]).toBe("mounts");
  expect(callsOf("find")).toEqual([
    "exec find /srv/shop -xdev -ignore_readdir_race -type d -name pvc-*_*_* -prune -print0",
  ]);
});

test("a running operation protects its uploads, and does not keep a volume from being emptied", async () => {
  const node = await createNode();
  beginOperation({ ...node, version: "1" }, "stage", { kind: "document" });
  expect((await node.remove("/var/corium/upgrade")).json["reason"]).toBe("busy");
  expect((await node.remove(EMPTY_DIR)).status).toBe(200);
  expect(node.callsOf("find")).toHaveLength(1);
});

test("removes only images that are known to be unused and unpinned", async () => {
  const removed: string[] = [];
  let containers: Awaited<ReturnType<GrpcClient>> = fail("timeout", "timed out");
  const images = ["used", "pinned", "old"].map(
    (id) => [1, encodeMessage([1, id], [8, Number(id === "pinned")])] as const,
  );
  const containerd: GrpcClient = async (method, message) => {
    if (method.endsWith("/RemoveImage")) removed.push(decodeMessage(message).message(1).text(1));
    return method.endsWith("/ListContainers") ? containers : ok(encodeMessage(...images));
  };
  const { api, callsOf } = await createNode({ containerd });
  expect((await api.call("POST", "/v1/space/free")).json["problems"]).toEqual([expect.stringContaining("timed out")]);
  containers = ok(encodeMessage([1, encodeMessage([5, "used"])]));
  await api.call("POST", "/v1/space/free?dryRun");
  expect(removed).toEqual([]);
  expect(callsOf("find").map((call) => call.includes("-delete"))).toEqual([true, false]);
  await api.call("POST", "/v1/space/free");
  expect(removed).toEqual(["old"]);
});
