/** Tests that a file which would certainly fail, or lose a value, is refused unless a node already has that value. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { hasErrors } from "../../lib/core/finding.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

const CLUSTER = "cluster: { name: shop, endpoint: 10.0.0.50 }";
const UNFILLED_ADDON =
  'addons: [{ name: db, chart: "oci://r.example/db", version: 1.0.0, values: { password: "${DB_PASSWORD}" } }]';
const VAULT = "luks: [{ name: a, device: { serial: A }, mountPoint: /var/lib/k0s }]";
const patch = (spec: string): string => `k0s: { patch: { spec: { ${spec} } } }`;
const PORT_TAKEN = patch("api: { port: 7443 }");
const s3 = (region: string): string =>
  `backup: { s3: { endpoint: "https://s3.eu-west-1.amazonaws.com", region: ${region}, bucket: shop, accessKeyId: a, secretAccessKey: b } }`;

function validate(fields: string): readonly string[] {
  const { findings, document } = checkDocumentOffline(`role: single\n${fields}\n`, { file: "node.yaml", nowMs: 0 });
  expect(document === undefined).toBe(hasErrors(findings));
  return findings.map(({ severity, code }) => `${severity} ${code}`);
}

test.each([
  ["no-value", "kubernetes:", "addons:"],
  ["no-value", "install: { disk: { type: nvme }, mirror: }", "install: { disk: { type: nvme }, mirror: null }"],
  ["unfilled-value", UNFILLED_ADDON, UNFILLED_ADDON.replace('password: "${DB_PASSWORD}"', 'a: "ENC[AES256_GCM,"')],
  [
    "unfilled-secret",
    'registries: [{ host: r.example, user: a, password: "${PASS}" }]',
    "registries: [{ host: r.example, user: a, password: $ecret }]",
  ],
  ["no-source", "upgrades: { automatic: apply }", "upgrades: { mode: external }"],
  ["split-value", "node: { kernelArgs: [isolcpus=2,4-7] }", "node: { kernelArgs: [iommu=pt,pci=noaer] }"],
  ["unstable-device", "install: { disk: /dev/sda, wipe: true }", "install: { disk: /dev/sda }"],
  [
    "unstable-device",
    "disks: [{ name: a, device: /dev/sdb, wipe: true }]",
    "disks: [{ name: a, device: /dev/sdb }, { name: b, device: { serial: B }, wipe: true }]",
  ],
  ["unencrypted", `${VAULT}\ncluster: { kubeletDirectory: /var/lib/kubelet }`, VAULT],
  ["port-taken", PORT_TAKEN, patch("api: { port: 8132 }")],
])("%s is an error for %s, and a warning for %s", (code, certain, uncertain) => {
  expect(validate(certain)).toContain(`error ${code}`);
  expect(validate(uncertain).filter((each) => each.endsWith(code))).toEqual([`warning ${code}`]);
});

test.each([
  ["other-region", s3("us-east-1")],
  ["link-local", 'time: { servers: ["fe80::1"] }'],
  ["not-yet", "zfs: [{ name: tank, vdevs: [{ devices: [{ serial: A }] }] }]"],
  ["node-refuses", 'install: { disk: { serial: "{{ serial }}" } }'],
  ["pod-range", patch('network: { dualStack: { enabled: true, IPv6podCIDR: "fd00::/64" } }')],
  [
    "chart-not-text",
    patch('extensions: { helm: { charts: [{ name: a, chartname: "oci://r.example/a", version: "1.10" }] } }'),
  ],
])("%s is an error", (code, fields) => {
  expect(validate(fields)).toContain(`error ${code}`);
});

const write = (controllers: string, all = ""): void =>
  site.write(["c1"], `all:\n  ${CLUSTER}\n  ${all}\ncontrollers:\n  ${controllers}\n`);

async function createCluster(controllers: string, all = ""): Promise<void> {
  await site.boot("c1", 11);
  write(controllers, all);
  const { status, all: output } = await site.apply();
  expect(status, output).toBe(0);
  site.log.length = 0;
}

async function expectRefusal(error: string): Promise<void> {
  const { status, all } = await site.apply();
  expect([status, site.log], all).toEqual([1, []]);
  expect(all).toContain(`error: ${error}`);
}

test("an empty kubernetes key does not change the settings of a running cluster", async () => {
  await createCluster("kubernetes: { podSecurity: { level: restricted } }");
  write("kubernetes:");
  await expectRefusal("controllers.kubernetes: kubernetes has no value");
});

test("an empty key that hides the machines' own value is refused, though an earlier block has that key", async () => {
  await createCluster("node: { kubelet: { maxPods: 50 } }");
  write("node: { kubelet: { maxPods: } }", "node: { kubelet: { maxPods: 200 } }");
  await expectRefusal("controllers.node.kubelet.maxPods: maxPods has no value");
});

test("the key of a file that a cluster already runs may stay empty", async () => {
  await createCluster("{}", "time: { servers: [10.1.0.2] }");
  write("{ kubernetes: , time: }", "time: { servers: [10.1.0.2] }");
  const { status, all } = await site.apply();
  expect(status, all).toBe(0);
  expect(all).toMatch(/warning: controllers.kubernetes: [^]*warning: controllers.time: /);
  expect((await site.cctl("status -f cluster.yaml")).status).toBe(0);
});

test("a node refuses a new port that is taken, and keeps one that it has", async () => {
  const node = await site.boot("c1", 11);
  const apply = (fields: string) => {
    site.operator.put("node.yaml", `role: single\nnode: { name: c1 }\n${fields}\n`);
    return site.cctl(`apply ${node.address} -f node.yaml --own-patch --dry-run`);
  };
  node.bootstrap("role: single\nnode: { name: c1 }\n");
  expect(await apply(PORT_TAKEN)).toMatchObject({ status: 1, err: expect.stringMatching(/error: k0s.patch.* 7443/) });
  node.bootstrap(`role: single\nnode: { name: c1 }\n${PORT_TAKEN}\n`);
  const { status, all } = await apply(`${PORT_TAKEN}\ntime: { servers: [10.1.0.2] }`);
  expect(status, all).toBe(0);
});

test("a node that joins again after its reset takes the values that it may have had", async () => {
  const node = await site.boot("w1", 21);
  const join = "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }";
  site.operator.put("node.yaml", `role: worker\n${join}\nupgrades: { automatic: apply }\n`);
  const plan = () => site.cctl(`apply ${node.address} -f node.yaml --dry-run`);
  expect(await plan()).toMatchObject({ status: 1, err: expect.stringContaining("error: upgrades") });
  node.state.meta.set("held", "1");
  expect(await plan()).toMatchObject({ status: 0 });
});
