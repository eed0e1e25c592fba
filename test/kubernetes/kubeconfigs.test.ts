// budget: 400 s
/** Tests the rights of issued and revoked kubeconfigs, from cctl through a node's API to a real API server. */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { X509Certificate } from "node:crypto";
import { createGrantStore } from "../../k0s/access/grant-store.ts";
import { runK0sCommand } from "../../k0s/call.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_DATA_DIR } from "../../k0s/paths.ts";
import { realRandom } from "../../lib/host/random.ts";
import { until } from "../../sandbox/until.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { type StoryFleet, startStoryFleet } from "../stories/fleet.ts";
import { KUBERNETES_BINARIES, type KubernetesTestCluster, startKubernetesTestCluster } from "./cluster.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(240_000);

const READ = ["get", "configmaps", "-A"];
const WRITE = ["create", "namespace", "shop", "--dry-run=server"];
let cluster: KubernetesTestCluster;
let fleet: StoryFleet;

beforeAll(async () => {
  if (!KUBERNETES_BINARIES.every(isPrerequisiteMet)) return;
  [cluster, fleet] = await Promise.all([startKubernetesTestCluster(), startStoryFleet()]);
  const admin = await cluster.kubeconfig({ commonName: "admin", organization: "system:masters" });
  for (const { machine, services } of fleet.nodes.map(({ node }) => node)) {
    machine.put(ADMIN_KUBECONFIG_PATH, admin);
    machine.put(`${K0S_DATA_DIR}/pki/ca.crt`, cluster.authority.cert);
    machine.put(`${K0S_DATA_DIR}/pki/ca.key`, cluster.authority.key);
    Object.assign(machine.random, realRandom);
    Object.assign(services, { kubeconfigs: createGrantStore({ ...cluster.host, files: machine.files }) });
  }
}, 240_000);
afterAll(() => Promise.all([cluster?.stop(), fleet?.close()]));

async function cctl(line: string): Promise<string> {
  const { status, out, err } = await fleet.type(line);
  expect([status, err]).toEqual([0, err]);
  return out;
}

/** Returns `allowed`, `forbidden` or kubectl's error. */
async function tryAs(kubeconfig: string, argv: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await runK0sCommand(cluster.hostWith(kubeconfig), ["kubectl", ...argv]);
  return exitCode === 0 ? "allowed" : stderr.includes("(Forbidden)") ? "forbidden" : stderr;
}

/** The API server's authorizer follows the bindings through a cache. */
const untilReading = (kubeconfig: string, outcome: string): Promise<unknown> =>
  until(`reading is ${outcome}`, async () => (await tryAs(kubeconfig, READ)) === outcome);

async function issue(flags: string): Promise<string> {
  const kubeconfig = await cctl(`kubeconfig n1 --server ${cluster.server} ${flags}`);
  await untilReading(kubeconfig, "allowed");
  return kubeconfig;
}

testNeeding(KUBERNETES_BINARIES, "a revoked kubeconfig is refused, even after its user gets a new one", async () => {
  const leaked = await issue("--user eve --role admin");
  expect(await tryAs(leaked, WRITE)).toBe("allowed");
  expect(leaked).toMatch(/^current-context: corium-[\da-f]{8}$/m);
  expect(await tryAs(leaked, [...READ, "--context", "Default"])).toBe("allowed");
  await cctl("access kubeconfig revoke n2 --user eve --yes");
  await issue("--user eve --role admin");
  expect([await tryAs(leaked, READ), await tryAs(leaked, WRITE)]).toEqual(["forbidden", "forbidden"]);
});

testNeeding(KUBERNETES_BINARIES, "the view role neither writes nor reads Secrets, and expires as listed", async () => {
  const viewer = await issue(`--user ${"v".repeat(64)} --role view --lifetime 8h`);
  expect([await tryAs(viewer, WRITE), await tryAs(viewer, ["get", "secrets"])]).toEqual(["forbidden", "forbidden"]);
  const { validTo } = new X509Certificate(atob(/client-certificate-data: (\S+)/.exec(viewer)?.[1] ?? ""));
  expect(Math.round((Date.parse(validTo) - Date.now()) / 3_600_000)).toBe(8);
  expect(await cctl("access kubeconfig list n3")).toMatch(
    new RegExp(`v +view .* ${new Date(validTo).toISOString()} +valid`),
  );
});

testNeeding(
  KUBERNETES_BINARIES,
  "three controllers revoke an operator's kubeconfig at once, and no other",
  async () => {
    await cctl("pki issue --to bob --name bob --role admin");
    const [ofBob, other] = [
      await issue("--user friend --role admin --dir bob"),
      await issue("--user friend --role admin"),
    ];
    await cctl("pki revoke bob --yes");
    await untilReading(ofBob, "forbidden");
    expect(await tryAs(other, READ)).toBe("allowed");
  },
);

testNeeding(KUBERNETES_BINARIES, "a grant whose annotation was damaged can still be revoked", async () => {
  const kubeconfig = await issue("--user dan --role admin");
  const id = /corium:kubeconfig:dan:(\w+)/.exec(kubeconfig)?.[1];
  await cluster.kubectl("annotate", "clusterrolebinding", `corium-kubeconfig-${id}`, "corium/kubeconfig-");
  expect(await cctl(`access kubeconfig revoke n1 ${id} --yes`)).toMatch(/ \? +admin /);
  await untilReading(kubeconfig, "forbidden");
});
