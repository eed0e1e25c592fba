// budget: 1800 s
// needs: S3 server
/** Rehearses a restore beside the living original, on one network and on a real k0s. */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import type { NodeAnswer } from "../../api/wire.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { CONTAINER_LAB_GATEWAY_ADDRESS as GATEWAY } from "../../sandbox/container/network.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import type { SeaweedFs } from "../s3/seaweedfs.ts";
import { runCctlOrThrow } from "./cluster-file/run.ts";
import { describeRealLifeNeeding } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { downloadNewestBackup, prepareBackupBlock, startBucket } from "./dead-site/bucket.ts";
import { eventually } from "./harness/eventually.ts";
import { WORKLOAD_IMAGE } from "./harness/workload.ts";

const ORIGINAL = "10.0.2.11";
const MAIL_PORT = 2525;
/** Tries to reach the original, a mail server and a DNS server, for as long as it runs. */
const CALL_OUT = `while :; do
  for target in "${ORIGINAL} 6443" "${GATEWAY} ${MAIL_PORT}"; do nc -w 1 $target </dev/null; done
  timeout 1 nslookup mail.example; timeout 1 nslookup mail.example 127.0.0.53; echo >>/tmp/rounds; sleep 1
done`;

function buildDeployment(name: string, script: string, pod: object, volumeMounts: readonly object[] = []): object {
  const labels = { app: name };
  const containers = [{ name, image: WORKLOAD_IMAGE, command: ["sh", "-c", `${script}\n${CALL_OUT}`], volumeMounts }];
  const template = { metadata: { labels }, spec: { ...pod, terminationGracePeriodSeconds: 0, containers } };
  const spec = { selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name, namespace: "default" }, spec };
}

const MANIFEST = [
  {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: "shop", namespace: "default" },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Mi" } } },
  },
  buildDeployment(
    "shop",
    "[ -e /data/order ] || cat /proc/sys/kernel/random/uuid >/data/order",
    { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "shop" } }] },
    [{ name: "data", mountPath: "/data" }],
  ),
  buildDeployment("agent", "", { hostNetwork: true }),
]
  .map((object) => `---\n${JSON.stringify(object)}\n`)
  .join("");

/** Records the destination of every IP packet that a MAC address sends on the bridge, except to the operator. */
const renderCapture = (name: string, mac: string): string => `table bridge ${name} {
  set ports { type ipv4_addr . inet_service; flags dynamic; }
  set resolvers { type ipv4_addr; flags dynamic; }
  set machines { type ether_addr; flags dynamic; }
  chain prerouting {
    type filter hook prerouting priority -1
    ether saddr ${mac} ether type { ip, ip6 } add @machines { ether daddr }
    ether saddr ${mac} ip daddr != 10.0.2.1 meta l4proto { tcp, udp } add @ports { ip daddr . th dport }
    # This matches a query for a name that starts with "mail.".
    ether saddr ${mac} udp dport 53 @th,160,40 0x046d61696c add @resolvers { ip daddr }
  }
}`;

const runNft = (site: LifeSite, script: string): Promise<string> =>
  runProgramOrThrow([...site.lab.network.enter, "nft", "-f", "-"], undefined, `${script}\n`);

const runInPod = (site: LifeSite, node: string, name: string, script: string): Promise<string> =>
  eventually(`${name} on ${node} to run \`${script}\``, () =>
    site.node(node).kubectl(["exec", `deployment/${name}`, "--", "sh", "-c", script]),
  );

async function waitForCalls(site: LifeSite, node: string): Promise<void> {
  for (const name of ["shop", "agent"]) await runInPod(site, node, name, "grep -c '' /tmp/rounds");
}

let store: SeaweedFs | undefined;
afterAll(() => store?.stop());

async function readBucket(): Promise<ReadonlyMap<string, Uint8Array>> {
  const listing = await (await store?.request("/shop?list-type=2"))?.text();
  const objects = new Map<string, Uint8Array>();
  for (const [, key = ""] of listing?.matchAll(/<Key>(.*?)<\/Key>/g) ?? [])
    objects.set(key, (await (await store?.request(`/shop/${key}`))?.bytes()) ?? new Uint8Array());
  return objects;
}

const describeOriginal = async ({ lab: { operator } }: LifeSite) => ({
  bucket: [...(await readBucket())].map(([key, bytes]) => `${key} ${sha256Of(bytes)}`),
  events: await operator.must(["events", "c1", "--output", "json"]),
  store: await runProgramOrThrow([
    "sh",
    "-ec",
    `cd ${operator.directory}; sha256sum kubeconfig ${operator.launch.env["CORIUM_DIR"]}/clusters/*.json`,
  ]),
});

describeRealLifeNeeding(["S3 server"])("a rehearsal beside the original", (step) => {
  let before: Awaited<ReturnType<typeof describeOriginal>>;

  step("has an original whose pods call out", async (site) => {
    const { operator } = site.lab;
    site.file.machines = [{ name: "c1", number: 11, role: "controller+worker" }];
    await site.bootAndClaim(site.file.machines);
    await runNft(site, renderCapture("original", site.node("c1").mac));
    store = await startBucket();
    const backup = await prepareBackupBlock(operator, store.httpPort);
    const manifests = [{ name: "shop", files: [{ name: "shop.yaml", content: MANIFEST }] }];
    site.file.blocks = {
      all: { cluster: { name: "demo", endpoint: ORIGINAL }, volumes: {}, backup },
      controllers: { ha: undefined, kubernetes: { podSecurity: { exemptNamespaces: ["default"] } }, manifests },
    };
    await site.apply();
    await waitForCalls(site, "c1");
    expect(await runNft(site, "list table bridge original")).toContain(`${GATEWAY} . ${MAIL_PORT}`);
    await runCctlOrThrow(operator, ["backup", "run", "c1"]);
    await downloadNewestBackup(store, join(operator.directory, "shop.age"));
  });

  step("brings the data back on a spare machine", async (site) => {
    await site.bootAndClaim([{ name: "spare", number: 31, role: "single" }]);
    before = await describeOriginal(site);
    await runNft(site, renderCapture("spare", site.node("spare").mac));
    const command = ["restore", "spare", "shop.age", "--rehearse", "--timeout", "5m", "--yes"];
    expect(await runCctlOrThrow(site.lab.operator, command)).toMatch(
      /rehearsal passed: the workload ran after[^]*default\/shop: restored from the copy of/,
    );
    expect(await runInPod(site, "spare", "shop", "cat /data/order")).toBe(
      await runInPod(site, "c1", "shop", "cat /data/order"),
    );
    await waitForCalls(site, "spare");
    const status = JSON.parse(await site.lab.operator.must(["status", "spare", "--output", "json"])) as NodeAnswer;
    expect(status).toMatchObject({ rehearsal: { cluster: "demo" }, config: { reasons: [] } });
  });

  step("starts k0s after a power loss only once the rules load", async (site) => {
    const spare = site.node("spare");
    const rules = "/var/lib/corium/state/rehearsal.nft";
    await spare.shell.must(`mv ${rules} ${rules}.away`);
    await spare.cut();
    await spare.start();
    await eventually("k0s's unit to fail", () =>
      spare.shell.must("journalctl -b -u k0scontroller | grep rehearsal.nft"),
    );
    expect((await spare.shell.run("systemctl is-active k0scontroller")).stdout.trim()).not.toBe("active");
    await spare.shell.must(`mv ${rules}.away ${rules}; systemctl restart k0scontroller`);
    await waitForCalls(site, "spare");
  });

  step("ends with a reset", async (site) => {
    const spare = site.node("spare");
    const reset = ["reset", "spare", "--destroy-cluster", "--keep-claim", "--confirm", "rehearsal"];
    await runCctlOrThrow(site.lab.operator, reset);
    await eventually(
      "the rules to be gone",
      async () => !(await spare.shell.must("nft list tables")).includes("rehearsal"),
    );
    expect(await spare.shell.must("find /etc/systemd/system /var/lib/corium -name '*rehearsal*'")).toBe("");
  });

  step("has sent nothing to the original, and has changed neither it nor the bucket", async (site) => {
    const capture = await runNft(site, "list table bridge spare");
    expect(capture).not.toContain(site.node("c1").mac);
    const destinations = capture.match(/(\d+\.){3}\d+ \. \d+/g)?.filter((each) => !/ (53|67|123)$/.test(each));
    expect(destinations).toEqual([`${GATEWAY} . ${store?.httpPort}`]);
    expect(await describeOriginal(site)).toEqual(before);
    expect(await runNft(site, "list set bridge spare resolvers")).not.toContain("elements");
    expect(await runNft(site, "list set bridge original resolvers")).toContain("elements");
  });
});
