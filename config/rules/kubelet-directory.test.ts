import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

const STANDARD = "role: single\ncluster: { kubeletDirectory: /var/lib/kubelet }\n";
const ENCRYPTED_SYSTEM = "install: { disk: { serial: system }, encrypt: tpm2 }\n";
const FINDING = "unencrypted cluster.kubeletDirectory";

function mount(kind: "luks" | "disks", ...points: readonly string[]): string {
  const entries = points.map((mountPoint, at) => ({ name: kind + at, device: diskByIdPath(kind + at), mountPoint }));
  return `${kind}: ${JSON.stringify(entries)}\n`;
}

const VAULT = mount("luks", "/var/lib/k0s");

testRuleCases([
  ["refuses the kubelet's data outside an encrypted volume", STANDARD + VAULT, FINDING],
  ["refuses a volume for the kubelet alone", STANDARD + mount("luks", "/var/lib/k0s/kubelet"), FINDING],
  [
    "refuses a plain disk on an encrypted system",
    STANDARD + VAULT + ENCRYPTED_SYSTEM + mount("disks", "/var/lib/kubelet"),
    FINDING,
  ],
  ["accepts an encrypted system disk", STANDARD + VAULT + ENCRYPTED_SYSTEM],
  ["accepts a second encrypted volume", STANDARD + mount("luks", "/var/lib/k0s", "/var/lib/kubelet")],
  ["accepts a volume that would not hold the kubelet's data", STANDARD + mount("luks", "/var/lib/k0s/etcd")],
  ["accepts a controller without a kubelet", STANDARD.replace("single", "controller") + VAULT],
  ["reports the default directory too", `role: single\n${VAULT}`, FINDING],
  ["accepts k0s's own directory", STANDARD.replace("/var/lib", "/var/lib/k0s") + VAULT],
  ["refuses any other directory", STANDARD.replace("/var/lib", "/srv"), "value cluster.kubeletDirectory"],
]);
