import { readFileSync } from "node:fs";
import { join } from "node:path";
import { K0S_RUN_DIRECTORY, KUBELET_CONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";
import { FAKE_KUBECONFIG } from "./fake-nodes-api.ts";

const SAMPLE = readFileSync(join(import.meta.dir, "../../k0s/testdata/worker-config.json"), "utf8");
const { data } = JSON.parse(SAMPLE) as { readonly data: { readonly kubeletConfiguration: string } };

export const BUILT_IN_KUBELET_SETTINGS = JSON.parse(data.kubeletConfiguration) as object;

/** Returns the configuration that k0s writes for the kubelet from a profile with these settings. */
export const toKubeletConfig = (settings: object): object => ({
  ...BUILT_IN_KUBELET_SETTINGS,
  authentication: { x509: { clientCAFile: "/run/k0s/kubelet/ca.crt" }, webhook: { cacheTTL: "0s" }, anonymous: {} },
  containerRuntimeEndpoint: "unix:///run/k0s/containerd.sock",
  registerWithTaints: [{ key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" }],
  resolvConf: "/run/systemd/resolve/resolv.conf",
  staticPodURL: "http://127.0.0.1:41234/manifests",
  ...settings,
});

/** Gives a machine a kubelet, and a cluster whose profile has `published()`, or that is unreachable if that is undefined. */
export function fakeKubelet(host: FakeHost, published: () => object | undefined) {
  const kubelet = {
    isRunning: true,
    start: (): void => host.put(KUBELET_CONFIG_PATH, JSON.stringify(toKubeletConfig(published() ?? {}))),
  };
  const other = host.http;
  const http: typeof other = async (request) => {
    const { url } = request;
    if (url.endsWith(":10248/healthz") && request.isPinned === true)
      return kubelet.isRunning ? ok({ url, status: 200, body: Buffer.from("ok") }) : fail("unreachable", "refused");
    if (!url.includes("/worker-config-")) return other(request);
    if (published() === undefined) return fail("unreachable", "refused");
    const settings = { ...BUILT_IN_KUBELET_SETTINGS, ...(url.includes("-windows-") ? {} : published()) };
    const configMap = { data: { kubeletConfiguration: JSON.stringify(settings) } };
    return ok({ url, status: 200, body: Buffer.from(JSON.stringify(configMap)) });
  };
  Object.assign(host, { http });
  if (host.text(KUBELET_KUBECONFIG_PATH) === undefined) host.put(KUBELET_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  host.put(`${K0S_RUN_DIRECTORY}/status.sock`, "");
  kubelet.start();
  return kubelet;
}
