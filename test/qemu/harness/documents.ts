/** Node documents and fragments that the life cycle tests share: a single node with its data on a two-disk mirror. */
export const K0S_UNIT = "k0scontroller.service";

export const MIRRORED_NODE_DOCUMENT = `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
raid:
  - name: data
    level: 1
    devices: [{ serial: data-a }, { serial: data-b }]
    mountPoint: /var/lib/k0s
`;

/** An add-on block to append to a document. More keys of the add-on may follow it, indented by four spaces. */
export const HELLO_ADDON_YAML = `addons:
  - name: hello
    chart: site/hello
    version: 1.2.3
    namespace: hello
    repository: { name: site, url: https://charts.example.com }
`;

/** Renders the `hello` add-on block with the URL of a repository from `startChartRepository`. */
export const renderHelloAddonYaml = (url: string): string =>
  HELLO_ADDON_YAML.replace("https://charts.example.com", url);

/** Document blocks for a custom CNI that is handed over to GitOps automatically. */
export const HANDOVER_BLOCKS = `network:
  cni: custom
  handover: { mode: automatic, stack: site-cni, application: { name: site-cni, namespace: argocd } }
manifests:
  - name: site-cni
    files:
      - name: cni.yaml
        content: "{apiVersion: v1, kind: ConfigMap, metadata: {name: site-cni, namespace: default}, data: {owner: bootstrap}}"
`;
/**
 * The directory where the bootstrap writes the CNI stack. A handover moves the stack to `CNI_HANDED_OVER_DIRECTORY`.
 */
export const CNI_STACK_DIRECTORY = "/var/lib/k0s/manifests/site-cni";
export const CNI_HANDED_OVER_DIRECTORY = "/var/lib/k0s/handed-over/site-cni";
