// budget: 1200 s
/** Tests a dual-stack cluster on a second subnet, with a firewall and with ranges that only the controllers' block sets. */
import { expect } from "bun:test";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { formatTestNetworkIp } from "../../sandbox/container/network.ts";
import { runCctlOrThrow } from "./cluster-file/run.ts";
import type { Site, SiteMachine } from "./cluster-file/site.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import { FIREWALL } from "./cluster-life/site.ts";
import { listEtcdMembers } from "./ha-cluster/fleet.ts";
import { eventually } from "./harness/eventually.ts";
import { fetchWebServerPage, renderWebServerManifest } from "./harness/workload.ts";

const POD_RANGE = "172.20.0.0/16";
const DUAL_STACK = { enabled: true, IPv6podCIDR: "fd20::/108", IPv6serviceCIDR: "fd21::/108" };
const BLOCKS = {
  all: {
    cluster: { name: "demo" },
    firewall: FIREWALL,
    node: { addresses: ["10.7.0.0/24", "fd07::/64"] },
    dns: { servers: ["10.0.2.3"] },
  },
  controllers: { ha: undefined, k0s: { patch: { spec: { network: { podCIDR: POD_RANGE, dualStack: DUAL_STACK } } } } },
};

function buildMachine(name: string, number: number, role: SiteMachine["role"], node: object = {}): SiteMachine {
  const addresses = [
    `${formatTestNetworkIp(number)}/24`,
    `10.7.0.${number}/24`,
    `fd06::${number}/64`,
    `fd07::${number}/64`,
  ];
  return { name, number, role, document: { node, links: [{ match: "host0", addresses, gateway: "10.0.2.2" }] } };
}
const [C1, W1] = [buildMachine("c1", 11, "controller+worker"), buildMachine("w1", 21, "worker")];

async function readNodeIps(site: Site, name: string): Promise<readonly string[]> {
  const { status } = JSON.parse(await site.node("c1").kubectl(["get", "node", name, "-o", "json"])) as {
    readonly status: { readonly addresses: readonly { readonly type: string; readonly address: string }[] };
  };
  return status.addresses.filter(({ type }) => type === "InternalIP").map(({ address }) => address);
}

describeRealLife("a cluster on a second subnet", (step) => {
  step("the kubelets, the API server and etcd use the subnet under all", async (site) => {
    await site.bootAndClaim([C1, W1]);
    Object.assign(site.file, { machines: [C1, W1], blocks: BLOCKS });
    await site.apply();
    for (const { name, number } of [C1, W1])
      expect(await readNodeIps(site, name)).toEqual([`10.7.0.${number}`, `fd07::${number}`]);
    expect(await listEtcdMembers(site.node("c1"))).toEqual({ c1: "https://10.7.0.11:2380" });
    expect(await site.node("w1").shell.must("grep server: /var/lib/k0s/kubelet.conf")).toContain("10.7.0.11:6443");
  });

  step("the unchanged file corrects a worker's firewall without restarting k0s", async (site) => {
    const [controller, { shell }, { operator }] = [site.node("c1"), site.node("w1"), site.lab];
    async function expectPodsAdmitted(areAdmitted: boolean): Promise<void> {
      expect((await shell.must("nft list set inet corium pods4")).includes(POD_RANGE)).toBe(areAdmitted);
      // The pod is on the controller, because the wrong rules also block `kubectl exec` on the worker.
      const probe = "wget -q -T 5 -O /dev/null http://10.7.0.21:10256/livez 2>&1 && echo open || echo closed";
      const result = await controller.kubectl(["exec", "deployment/c1", "--", "sh", "-c", probe]);
      expect(result.trim()).toEndWith(areAdmitted ? "open" : "closed");
    }
    for (const name of ["c1", "w1"])
      await controller.kubectl(["apply", "-f", "-"], renderWebServerManifest(name, name));
    expect(await fetchWebServerPage(controller, "c1", "w1")).toContain("c1");
    // The probe must not fail only because kube-proxy is still starting.
    await eventually("kube-proxy on w1", () => expectPodsAdmitted(true).then(() => true));
    const readK0sRun = (): Promise<string> => shell.must("systemctl show -p InvocationID k0sworker");
    const run = await readK0sRun();
    // Earlier releases gave this worker no patch.
    const document = parse(await shell.must("cat /etc/corium/config.yaml")) as object;
    await Bun.write(join(operator.directory, "w1.yaml"), stringify({ ...document, k0s: undefined }));
    await runCctlOrThrow(operator, ["apply", "w1", "--file", "w1.yaml", "--yes"]);
    await expectPodsAdmitted(false);
    await site.apply();
    await expectPodsAdmitted(true);
    expect(await readK0sRun()).toBe(run);
    expect(await site.apply()).toMatch(/no change/i);
  });

  step("another subnet needs --move, after which the Node has its address there", async (site) => {
    site.edit("w1", buildMachine("w1", 21, "worker", { addresses: ["10.0.2.0/24", "fd06::/64"] }));
    await site.followHint(await site.expectRefusal());
    expect(await eventually("w1's Node", () => readNodeIps(site, "w1"))).toEqual([formatTestNetworkIp(21), "fd06::21"]);
  });
});
