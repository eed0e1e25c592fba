import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { listReceivedRequests, sampleApplyOperation } from "../../test/support/scripted-apply.ts";
import { type ScriptedNode, startScriptedNode } from "../../test/support/scripted-node.ts";

setDefaultTimeout(120_000);

const nodes: ScriptedNode[] = [];
afterEach(() => Promise.all(nodes.splice(0).map(async (node) => node.close())));

/** Creates a store that was last used two years ago. It knows the worker `n0` of cluster `a`, and controllers. */
async function createSite(controllerClusters: readonly string[], isOlderRelease = false) {
  for (const [index, clusterID] of ["a", ...controllerClusters].entries()) {
    const bodies: Readonly<Record<string, object>> = {
      "/v1/node": { role: index === 0 ? "worker" : "controller", clusterID },
      "/v1/join-token": { token: `token of ${clusterID}` },
      "/v1/kubelet/certificate?dryRun=true": { status: index === 0 ? "planned" : "unchanged" },
      "/v1/kubelet/certificate": { status: "renewing", operation: "op1" },
    };
    const node = await startScriptedNode(({ path }) =>
      isOlderRelease && path.includes("kubelet")
        ? { status: 404, body: { error: "not found" } }
        : { body: bodies[path] ?? `${JSON.stringify(sampleApplyOperation("succeeded"))}\n` },
    );
    nodes.push(node);
  }
  const host = fakeHost({ nowMs: Date.now() - 730 * 86_400_000 });
  await runCctl(host, ["pki", "init", "--name", "bob"]);
  host.setNow(Date.now());
  const pins = nodes.map(({ address, fingerprint }, index) => [address, { fingerprint, name: `n${index}` }]);
  host.put("/home/ann/.corium/config.yaml", JSON.stringify({ nodes: Object.fromEntries(pins) }));
  return (line: string) => runCctl(host, line.split(" "));
}

test("reissues the expired client certificate, and gives the worker a token of its own cluster", async () => {
  const cctl = await createSite(["b", "a"]);
  const { status, out, all } = await cctl("pki renew-kubelet n0 n2");
  expect([status, out]).toEqual([
    0,
    "n2: no renewal needed\nrenew and restart k0s, one node at a time: n0\nn0: renewed the kubelet certificate\n",
  ]);
  expect(all).not.toContain("token of");
  expect(nodes[0]?.requests.map(({ body }) => body)).toContain('{"token":"token of a"}');
  expect((await cctl("pki show")).out).toContain("CN=bob");
  expect(JSON.parse((await cctl("pki renew-kubelet n0 --output json")).out)).toEqual({
    nodes: [{ name: "n0", status: "renewed" }],
  });
});

test("fails without a controller of the worker's cluster", async () => {
  const cctl = await createSite(["b"]);
  expect(await cctl("pki renew-kubelet n0")).toMatchObject({
    status: 1,
    err: expect.stringContaining("no controller"),
  });
  expect(nodes.flatMap(listReceivedRequests)).not.toContain("POST /v1/join-token");
});
