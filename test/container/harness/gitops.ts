/** Fakes the CNI and Argo CD for a site whose document contains `HANDOVER_BLOCKS`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ARGO_APPLICATION_CRD, argoApplicationJson } from "../../support/argo-cd.ts";
import { eventually } from "./eventually.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";

const PLUGIN = readFileSync(join(import.meta.dir, "./site-cni.sh"), "utf8");
const CONFIGURATION = JSON.stringify({ cniVersion: "1.0.0", name: "site", plugins: [{ type: "site" }] });

/**
 * Installs the plugin and its configuration, as a CNI's pod does when it first starts. Until then the Node is not
 * Ready.
 */
export async function installFakeCni(node: ContainerNode): Promise<void> {
  await node.shell.must(`set -e; mkdir -p /opt/cni/bin /etc/cni/net.d; cd /opt/cni/bin
cat >new <<'END'\n${PLUGIN}END
chmod +x new; mv new site; ln -sf site loopback
echo '${CONFIGURATION}' >/etc/cni/net.d/10-site.conflist`);
}

/** Retries, because the API server serves a new kind only a moment after it has accepted its definition. */
const apply = (node: ContainerNode, object: string): Promise<string> =>
  eventually("kubectl apply to succeed", () => node.kubectl(["apply", "-f", "-"], object));

export async function installFakeArgoCd(node: ContainerNode): Promise<void> {
  await apply(node, JSON.stringify({ apiVersion: "v1", kind: "Namespace", metadata: { name: "argocd" } }));
  await apply(node, ARGO_APPLICATION_CRD);
}

export const setArgoApplicationState = (
  node: ContainerNode,
  state: Parameters<typeof argoApplicationJson>[1],
): Promise<string> => apply(node, argoApplicationJson("site-cni", state));

/** Changes the bootstrap manifest's ConfigMap, as Argo CD would. */
export function takeOverCniObject(node: ContainerNode): Promise<string> {
  const patch = JSON.stringify({ data: { owner: "gitops" } });
  return eventually("kubectl patch to succeed", () =>
    node.kubectl(["patch", "configmap", "site-cni", "-n", "default", "--type=merge", "-p", patch]),
  );
}

/** Waits for the bootstrap manifest's ConfigMap. Its owner is `bootstrap` as k0s applies it, and `gitops` once taken over. */
export async function readCniObject(node: ContainerNode): Promise<{ readonly uid: string; readonly owner: string }> {
  const argv = ["get", "configmap", "site-cni", "-n", "default", "-o", "jsonpath={.metadata.uid} {.data.owner}"];
  const [uid = "", owner = ""] = (await eventually("the CNI's ConfigMap", () => node.kubectl(argv))).trim().split(" ");
  return { uid, owner };
}
