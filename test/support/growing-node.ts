/**
 * Equips a bootstrapped fake host for a cluster's growth. It repeats what k0s does at each start: a controller takes the
 * endpoint and publishes the workers' settings, and a node with a kubelet starts a load balancer if they enable one.
 */
import { parse, stringify } from "yaml";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { getValueAtPath } from "../../config/path.ts";
import { k0sInstallArgv, k0sUnitNameOf } from "../../k0s/argv.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_CONFIG_PATH, KUBELET_KUBECONFIG_PATH, k0sUnitFilePath } from "../../k0s/paths.ts";
import { formatExecStart, unitCommandFromInstallArgv } from "../../k0s/unit.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { FakeHost } from "./fake-host.ts";
import { k0sOf } from "./fake-k0s.ts";

export const BALANCER_KUBECONFIG_PATH = "/run/k0s/nllb/kubeconfig.yaml";
const BALANCER_HOST = "127.0.0.1";
const CERTIFICATE_PATH = "/var/lib/k0s/kubelet.pem";
const PEM = ["CERTIFICATE", "EC PRIVATE KEY"]
  .map((what) => `-----BEGIN ${what}-----\nx\n-----END ${what}-----\n`)
  .join("");

/** The state that the nodes of one cluster share. Tests change it to inject faults. */
export interface GrowingCluster {
  readonly controllerAddress: string;
  /** The names besides its own address at which the controller responds. */
  endpoints: readonly string[];
  enablesBalancers: boolean;
  isEndpointBlocked?: boolean;
  isBalancerImageMissing?: boolean;
  /** The controller's kubelet reads the workers' settings before the controller has updated them. */
  isPublishedLate?: boolean;
  /** The controller never updates the workers' settings. */
  isNeverPublished?: boolean;
}

export const createGrowingCluster = (controllerAddress: string): GrowingCluster => ({
  controllerAddress,
  endpoints: [],
  enablesBalancers: false,
});

export function prepareGrowth(fake: FakeHost, state: NodeStateStore, cluster: GrowingCluster, authority = "ca"): void {
  const baseline = state.baseline.get();
  const document = baseline && parseDocument(baseline.document.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document;
  const running = fake.unitTable.get("k0scontroller.service");
  if (baseline === undefined || document === undefined || running === undefined) throw new Error("not in service");
  const renderKubeconfig = (server: string): string =>
    stringify({
      clusters: [{ cluster: { server: `https://${server}`, "certificate-authority-data": btoa(authority) } }],
      users: [{ user: { "client-certificate": CERTIFICATE_PATH, "client-key-data": btoa(PEM) } }],
    });
  const unit = k0sUnitNameOf(document);
  const command = formatExecStart(unitCommandFromInstallArgv(k0sInstallArgv(document, baseline.addresses) ?? []));
  for (const root of ["", "/var/lib/corium"]) fake.put(root + k0sUnitFilePath(unit), `[Service]\n${command}\n`);
  fake.put(CERTIFICATE_PATH, PEM);
  const server = document.role === "worker" ? undefined : document.cluster.endpoint;
  if (document.role !== "controller")
    fake.put(KUBELET_KUBECONFIG_PATH, renderKubeconfig(`${server ?? cluster.controllerAddress}:6443`), { mode: 0o600 });
  if (document.role !== "worker") fake.put(ADMIN_KUBECONFIG_PATH, renderKubeconfig("localhost:6443"));
  fake.sync();

  function publishSettings(): void {
    const spec = getValueAtPath(parse(fake.text(K0S_CONFIG_PATH) ?? ""), ["spec"]);
    cluster.endpoints = (getValueAtPath(spec, ["api", "sans"]) ?? []) as readonly string[];
    if (cluster.isNeverPublished !== true)
      cluster.enablesBalancers = getValueAtPath(spec, ["network", "nodeLocalLoadBalancing", "enabled"]) === true;
  }
  const onStart = () => {
    const before = cluster.enablesBalancers;
    if (document.role !== "worker") publishSettings();
    const hasBalancer = document.role !== "controller" && (cluster.isPublishedLate ? before : cluster.enablesBalancers);
    // A worker's kubelet has no other way to the API server than its balancer.
    k0sOf(fake).isConnected = !(hasBalancer && cluster.isBalancerImageMissing === true);
    fake.put("/run/k0s/status.sock", "");
    if (hasBalancer) fake.put(BALANCER_KUBECONFIG_PATH, renderKubeconfig(`${BALANCER_HOST}:7450`));
    else fake.drop(BALANCER_KUBECONFIG_PATH);
    return ok(undefined);
  };
  fake.unitTable.delete("k0scontroller.service");
  fake.unitTable.set(`${unit}.service`, { ...running, onStart });
  fake.programs.set("corium", () => "[]");
  fake.setHttp(async ({ url }) => {
    const reachable = [
      "localhost",
      cluster.controllerAddress,
      ...(cluster.isBalancerImageMissing ? [] : [BALANCER_HOST]),
      ...(cluster.isEndpointBlocked ? [] : cluster.endpoints),
    ];
    if (!reachable.includes(new URL(url).hostname)) return fail("refused", "connection refused");
    const data = { nodeLocalLoadBalancing: JSON.stringify({ enabled: cluster.enablesBalancers }) };
    return ok({ status: 200, url, body: new TextEncoder().encode(JSON.stringify({ data })) });
  });
}
