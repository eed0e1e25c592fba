/** Tests that a node that joins by hand gets its cluster's revoked certificates from the join token. */
import { expect, test } from "bun:test";
import { formatSshScope, toSshKeyEntry } from "../../api/revoked-keys.ts";
import { MAX_SECRET_BYTES } from "../../config/secrets/secret-files.ts";
import { parseJoinToken } from "../../config/values/token.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa, generateCertificateSerial } from "../../lib/pki/issue.ts";
import { fakeApi } from "../../test/support/fake-api.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import { fakeK0s, k0sOf } from "../../test/support/fake-k0s.ts";
import {
  createFakeBootstrapServices,
  createFakeJoinToken,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { runBootstrap } from "./bootstrap.ts";

const ISSUER = "CN=Corium operators";
const nowMs = createFirstBootMachine(undefined).host.clock.nowMs();
const authority = await createOperatorCa({ commonName: "cluster", nowMs, random: realRandom });

async function createToken(revoked: readonly string[], issuer = ISSUER): Promise<string> {
  const k0s = fakeK0s();
  k0s.on("token create", `${createFakeJoinToken("kubelet-bootstrap", authority.certificate)}\n`);
  const { state, call } = await fakeApi({ programs: { k0s: k0s.program } });
  recordBaseline(state, "role: controller\n", { hostname: "c1" });
  for (const serial of revoked) state.claim.revoke(issuer, serial, 1);
  return String((await call("POST", "/v1/join-token", { json: { role: "worker" } })).json["token"]);
}

test.each(["token", "tokenFrom"])(
  "join.%s revokes them once the cluster accepts it, before k0s starts",
  async (field) => {
    // YAML would read these serial numbers as numbers if they were not quoted.
    const serials = ["0123", "4e10"];
    const token = await createToken(serials);
    const join = field === "token" ? `token: "${token}"` : "tokenFrom: {file: /var/lib/corium/token}";
    const node = createFirstBootMachine(`role: worker\nnode: {name: w1}\njoin: {${join}}\n`);
    const cluster = fakeCluster(authority);
    node.host.put("/var/lib/corium/token", token);
    node.host.setHttp(cluster.http);
    cluster.isTokenRefused = true;
    expect([await runBootstrap(createFakeBootstrapServices(node)), node.state.claim.revoked()]).toEqual([1, []]);
    cluster.isTokenRefused = false;
    k0sOf(node.host).on("install", { exitCode: 1, stderr: "no space left" });
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(node.state.claim.revoked()).toMatchObject(serials.map((serial) => ({ issuer: ISSUER, serial })));
  },
);

test("a node that joins by hand does not let a revoked SSH key of its document log in", async () => {
  const key = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"A".repeat(43)} ann`;
  const fingerprint = "SHA256:kmYcvdi2GkPeWxB6XLjrZB8JHsy2Hm8luHMFp9GMvqk";
  const { issuer, serial } = toSshKeyEntry({ action: "revoked", fingerprint, scope: formatSshScope(), serial: "01" });
  const token = await createToken([serial], issuer);
  const node = createFirstBootMachine(`role: worker\naccess: {ssh: [${key}]}\njoin: {token: "${token}"}\n`);
  node.host.setHttp(fakeCluster(authority).http);
  k0sOf(node.host).on("install", { exitCode: 1, stderr: "no space left" });
  await runBootstrap(createFakeBootstrapServices(node));
  expect(node.host.text("/var/lib/corium/ssh/revoked_keys")).toBe(`${key}\n`);
});

test("a token keeps the newest revocations, and still fits into a secret file", async () => {
  const serials = Array.from({ length: 3_000 }, () => generateCertificateSerial(realRandom));
  const token = await createToken(serials);
  expect(token.length).toBeLessThan(MAX_SECRET_BYTES);
  expect(parseJoinToken(token)?.revoked.map(({ serial }) => serial)).toEqual(serials.slice(-1_000));
});
