import { expect, test } from "bun:test";
import { K0S_MANIFESTS_DIR } from "../../../k0s/paths.ts";
import { ok } from "../../../lib/core/result.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { listUnknownManifestStacks } from "./stacks.ts";

test("the directory etcd, which k0s 1.35 leaves, is not an unknown stack", async () => {
  const host = fakeHost();
  for (const stack of ["etcd", "coredns", "shop", "old"]) host.put(`${K0S_MANIFESTS_DIR}/${stack}/a.yaml`, "");
  expect(await listUnknownManifestStacks(host.files, ["shop"])).toEqual(ok(["old"]));
});
