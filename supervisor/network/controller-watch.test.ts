import { expect, spyOn, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { putKubeletKubeconfig } from "../../test/support/fake-kubelet-files.ts";
import { createNodeOnLan } from "../../test/support/fake-lan.ts";
import { waitForAbort } from "../node/aborted.ts";

const WORKER = "role: worker\njoin: {tokenFrom: {file: /token}}\n";

function createNodeWithoutController(text = WORKER) {
  const node = createNodeOnLan(text);
  putKubeletKubeconfig(node.host, "192.0.2.10:6443");
  node.host.setHttp(async () => fail("timeout", "the request timed out"));
  return { ...node, watch: node.startDaemon().controllerReach };
}

test("reports a controller that stays away for longer than a reboot, and its return", async () => {
  const { host, watch, pollFor, listEvents } = createNodeWithoutController();
  expect(await pollFor(watch, 170)).toEqual([]);
  expect(await pollFor(watch, 10)).toEqual(["this worker cannot reach the controller at 192.0.2.10:6443"]);
  host.setHttp(async ({ url }) => ok({ url, status: 401, body: new Uint8Array() }));
  expect(await pollFor(watch, 0)).toEqual([]);
  expect(listEvents()).toEqual([expect.stringContaining("switched on"), "this worker can reach the controller again"]);
});

test("leaves a worker with a node-local load balancer to the balancer's check", async () => {
  const { host, watch, pollFor } = createNodeWithoutController();
  putKubeletKubeconfig(host, "127.0.0.1:7443", "/run/k0s/nllb/kubeconfig.yaml");
  expect(await pollFor(watch, 200)).toEqual([]);
});

test("a server with a certificate that is not trusted has been reached", async () => {
  const { host, watch, pollFor } = createNodeWithoutController();
  host.setHttp(async () => fail("tls-expired", "the certificate has expired"));
  expect(await pollFor(watch, 200)).toEqual([]);
});

test("ignores a worker that has not joined yet", async () => {
  const { host, watch, pollFor } = createNodeWithoutController();
  host.drop("/var/lib/k0s/kubelet.conf");
  expect(await pollFor(watch, 200)).toEqual([]);
});

test("ignores a controller", async () => {
  const { watch, pollFor } = createNodeWithoutController("role: single\n");
  expect(await pollFor(watch, 200)).toEqual([]);
});

test("is woken when the membership watch gets no response", async () => {
  const { host, startDaemon } = createNodeWithoutController();
  const watches = startDaemon();
  const [stop, paused] = [new AbortController(), Promise.withResolvers<AbortSignal | undefined>()];
  spyOn(host.clock, "sleep").mockImplementation(async (_, signal) => {
    paused.resolve(signal);
    await waitForAbort(stop.signal);
  });
  const running = watches.controllerReach.watch(stop.signal);
  const pause = await paused.promise;
  expect(pause?.aborted).toBe(false);
  await watches.membership.round();
  expect(pause?.aborted).toBe(true);
  stop.abort();
  await running;
});
