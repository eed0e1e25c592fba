import { expect, test } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { readExampleDocuments } from "../../test/support/examples.ts";
import { deriveRehearsalDocument } from "./rehearsal-document.ts";

function parse(text: string) {
  const { document, findings, raw } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(`${JSON.stringify(findings)}\n${text}`);
  return { document, raw };
}

const derive = (text: string) => parse(deriveRehearsalDocument(text, parse(text).document));

test("keeps the workload, and drops everything that leads to the original or acts for it", () => {
  const { raw } = derive(`role: controller
cluster: { name: shop, endpoint: &vip 192.0.2.100, kubeletDirectory: /var/lib/kubelet }
node: { name: n1, labels: { zone: a }, taints: [{ key: only, effect: NoSchedule }] }
join: { tokenFrom: { file: /etc/corium/secrets/join-token } }
ha: { enabled: true, virtualIP: 192.0.2.100/24, authPass: secret }
links: [{ match: eth0, addresses: [192.0.2.11/24] }]
wireguard: [{ name: wg0, address: 10.9.0.1/24, generateKey: true }]
disks: [{ name: data, device: { serial: A }, mountPoint: /srv/data }]
backup: { enabled: true, volumes: { path: /srv/data/copies } }
upgrades: { automatic: apply, source: { url: "https://releases.example" } }
logs: { upload: "https://logs.example" }
ups: { server: nas, user: n1, password: secret }
volumes: {}
addons: [{ name: web, chart: "oci://r.example/web", values: { host: *vip } }]
`);
  expect(raw).toEqual({
    role: "controller+worker",
    cluster: { name: "shop-rehearsal", kubeletDirectory: "/var/lib/kubelet" },
    node: { name: "rehearsal", labels: { zone: "a" } },
    volumes: {},
    addons: [{ name: "web", chart: "oci://r.example/web", values: { host: "192.0.2.100" } }],
  });
});

test("removes the original's addresses and an external datastore from k0s.patch, also in a cloud-config", () => {
  const { document } = derive(`#cloud-config
corium:
  role: controller+worker
  k0s:
    patch:
      spec:
        api: { externalAddress: lb.example, extraArgs: { v: "2" } }
        storage: { etcd: { peerAddress: 192.0.2.11, externalCluster: { endpoints: ["https://db:2379"] } } }
        network: { nodeLocalLoadBalancing: { enabled: true }, controlPlaneLoadBalancing: { enabled: true } }
`);
  expect(document.k0s.patch).toEqual({ spec: { api: { extraArgs: { v: "2" } }, storage: { etcd: {} }, network: {} } });
});

test("gives a valid document with the same add-ons and manifests for every example of a controller", () => {
  const texts = readExampleDocuments().map(({ text }) => text);
  const controllers = texts.filter((text) => (parse(text).document.role ?? "worker") !== "worker");
  expect(controllers.length).toBeGreaterThan(10);
  for (const text of controllers) {
    const { addons, manifests, storage, network } = parse(text).document;
    expect(derive(text).document).toMatchObject({ addons, manifests, storage, network });
  }
}, 120_000);
