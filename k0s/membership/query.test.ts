import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { requestWithKubeconfig } from "./query.ts";

test("uses a kubeconfig's current content for each request", async () => {
  const host = fakeHost();
  host.put("/k.pem", "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n");
  host.setHttp(async ({ url }) => ok({ url, status: 200, body: new Uint8Array() }));
  for (const server of ["https://first:6443", "https://second:6443"]) {
    const clusters = [{ cluster: { server, "certificate-authority": "/k.pem" } }];
    const users = [{ user: { "client-certificate": "/k.pem", "client-key": "/k.pem" } }];
    host.put("/kubeconfig", JSON.stringify({ clusters, users }));
    const response = await requestWithKubeconfig(host, "/kubeconfig", "/api", { timeoutMs: 1_000 });
    expect(response).toMatchObject({ value: { url: `${server}/api` } });
  }
});
