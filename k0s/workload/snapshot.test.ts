import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { putKubeletKubeconfig } from "../../test/support/fake-kubelet-files.ts";
import { ADMIN_KUBECONFIG_PATH } from "../paths.ts";
import { listAllPages } from "./snapshot.ts";

function listSecrets(body: string) {
  const host = fakeHost({ http: async ({ url }) => ok({ status: 200, url, body: new TextEncoder().encode(body) }) });
  putKubeletKubeconfig(host, "localhost:6443", ADMIN_KUBECONFIG_PATH);
  return listAllPages(host, "/api/v1/secrets", (item) => item, { isMetadataOnly: true });
}

test("a list of metadata whose items are null is empty", async () => {
  const body = '{"kind":"PartialObjectMetadataList","apiVersion":"meta.k8s.io/v1","metadata":{},"items":null}';
  expect(await listSecrets(body)).toEqual(ok([]));
});

test.each(["{}", "<html>"])("the response %s is a failure, not an empty list", async (body) => {
  expect(await listSecrets(body)).toMatchObject({ error: { message: "failed to list /api/v1/secrets: status 200" } });
});
