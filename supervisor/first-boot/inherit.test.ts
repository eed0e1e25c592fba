/** Tests that a node that joins by hand gets its cluster's inherited settings from the join token. */
import { expect, test } from "bun:test";
import type { InheritedSettings } from "../../config/inherited.ts";
import { migrateOldDefaults } from "../../config/old-defaults.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { fakeApi } from "../../test/support/fake-api.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import {
  createFakeBootstrapServices,
  createFakeJoinToken,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { runBootstrap } from "./bootstrap.ts";

const nowMs = createFirstBootMachine(undefined).host.clock.nowMs();
const authority = await createOperatorCa({ commonName: "cluster", nowMs, random: realRandom });
const BARE_TOKEN = createFakeJoinToken("kubelet-bootstrap", authority.certificate);
const TOKEN_URL = "https://seed.example.net/token";
const OLD = migrateOldDefaults("role: controller\n");

async function createToken(inherited: InheritedSettings): Promise<string> {
  const k0s = fakeK0s();
  k0s.on("token create", `${BARE_TOKEN}\n`);
  const { state, call } = await fakeApi({ programs: { k0s: k0s.program } });
  state.baseline.inherit(inherited);
  recordBaseline(state, "role: controller\n", { hostname: "c1" });
  return String((await call("POST", "/v1/join-token", { json: { role: "worker" } })).json["token"]);
}

test.each([
  ["a new cluster", await createToken({}), true],
  ["an upgraded cluster", await createToken(OLD), false],
  ["an earlier release", BARE_TOKEN, false],
])("a worker with the token of %s gets its settings, and fetches the token once", async (_, token, isNew) => {
  const node = createFirstBootMachine(`role: worker\nnode: {name: w1}\njoin: {tokenFrom: {url: "${TOKEN_URL}"}}\n`);
  const { http } = fakeCluster(authority);
  let fetches = 0;
  node.host.setHttp(async (request) => {
    if (request.url !== TOKEN_URL) return http(request);
    fetches += 1;
    return ok({ status: 200, body: Buffer.from(token), url: request.url });
  });
  expect([await runBootstrap(createFakeBootstrapServices(node)), fetches]).toEqual([0, 1]);
  const units = node.host.paths("/etc/systemd/system/k0sworker").map((path) => node.host.text(path));
  const flags = ["--kubelet-root-dir", "--seccomp-default"].map((flag) => units.join().includes(flag));
  expect(flags).toEqual([isNew, isNew]);
  expect(node.state.baseline.inherited()).toMatchObject(isNew ? {} : OLD);
  expect(node.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded"]);
});

test("a node that creates a cluster forgets the settings of one that it failed to join", async () => {
  const node = createFirstBootMachine("role: single\n");
  node.state.baseline.inherit(OLD);
  expect([await runBootstrap(createFakeBootstrapServices(node)), node.state.baseline.inherited()]).toEqual([0, {}]);
});
