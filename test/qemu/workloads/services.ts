/** Runs the real kube-router and kube-proxy in VMs, with k0s's settings, against an API server on this host. */
import { QEMU_HOST_ADDRESS } from "../../../sandbox/qemu/options.ts";
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";
import type { KubernetesTestCluster } from "../../kubernetes/cluster.ts";
import { MOUNT_SHARE, SHARE } from "./host-programs.ts";

const TIMEOUT_MS = 1_200_000;
export const CNI_CONFIG = "/etc/cni/net.d/10-kuberouter.conflist";
export const SERVICE = { clusterIP: "10.96.0.80", nodePort: 30_080, response: "card-number-4242" } as const;

/** Registers the nodes n11 and n12, and a Service whose only pod is on n12. */
export const createNodesAndService = (cluster: KubernetesTestCluster): Promise<void> =>
  cluster.apply(
    ...[11, 12].map((number) => ({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: `n${number}` },
      spec: { podCIDR: `10.244.${number}.0/24` },
      status: { addresses: [{ type: "InternalIP", address: `10.9.0.${number}` }] },
    })),
    {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "web" },
      spec: { type: "NodePort", clusterIP: SERVICE.clusterIP, ports: [{ port: 80, nodePort: SERVICE.nodePort }] },
    },
    {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { name: "web", labels: { "kubernetes.io/service-name": "web" } },
      addressType: "IPv4",
      ports: [{ name: "", port: 80 }],
      endpoints: [{ addresses: ["10.244.12.2"], nodeName: "n12" }],
    },
  );

/**
 * Starts both programs, and adds the network namespaces `pod`, which runs a web server, and `outside`. kube-router
 * detects the MTU, as it did on a node that an earlier release has set up.
 */
export async function startPodNetwork(
  cluster: KubernetesTestCluster,
  shell: GuestShell,
  number: number,
): Promise<void> {
  const kubeconfig = (await cluster.kubeconfig({ commonName: "admin", organization: "system:masters" })).replace(
    /( +)server: https:\/\/127.0.0.1/,
    `$1tls-server-name: 127.0.0.1\n$1server: https://${QEMU_HOST_ADDRESS}`,
  );
  await shell.must(
    `set -e; ${MOUNT_SHARE}
cat >/run/kubeconfig <<'END'\n${kubeconfig}END
mkdir -p /etc/cni/net.d /etc/iproute2 /run/web && touch /etc/iproute2/rt_tables
echo '{"cniVersion": "0.3.0", "name": "pods", "plugins": [{"name": "kubernetes", "type": "bridge", "ipam": {"type": "host-local"}}]}' >${CNI_CONFIG}
start() {
  name=$1; shift
  systemd-run -q -u $name -p Restart=on-failure -E PATH=${SHARE}/bin:/usr/sbin:/usr/bin -E KUBE_ROUTER_CNI_CONF_FILE=${CNI_CONFIG} \\
    ${SHARE}/bin/$name --kubeconfig=/run/kubeconfig --hostname-override=n${number} "$@"
}
start kube-proxy --proxy-mode=iptables --cluster-cidr=10.244.0.0/16 --conntrack-max-per-core=0
start kube-router --run-router --run-firewall --run-service-proxy=false --bgp-graceful-restart --overlay-type=full
timeout 800 sh -c 'until ip route | grep -q tun- && nft list chains | grep -q KUBE-SVC; do sleep 3; done'
connect() {
  ip netns add $1 && ip link add $1 up type veth peer name eth0 netns $1
  ip address add $2.1/24 dev $3
  ip -n $1 address add $2.2/24 dev eth0 && ip -n $1 link set eth0 up && ip -n $1 route add default via $2.1
}
connect outside 198.51.100 outside
connect pod 10.244.${number} kube-bridge && ip link set pod master kube-bridge
echo ${SERVICE.response} >/run/web/index.html
systemd-run -q -u web ip netns exec pod busybox httpd -f -h /run/web
timeout 240 sh -c 'until busybox wget -qO- http://10.244.${number}.2; do sleep 1; done'`,
    TIMEOUT_MS,
  );
}
