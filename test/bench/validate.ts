import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { compileBinary } from "../../iso/compile.ts";
import type { Benchmark } from "./model.ts";
import { formatProgramTimes, timePrograms } from "./programs.ts";

const LINES = 200;

/** Builds a realistic 200-line document with an overlay with many peers, disks, labels and an add-on with values. */
export function buildBenchmarkDocument(): string {
  const head = `role: controller+worker
cluster:
  name: harbour
  endpoint: 192.0.2.100
node:
  name: harbour-1
  labels:
    example.com/site: harbour
ha:
  enabled: true
  virtualIP: 192.0.2.100/24
  authPassFrom:
    file: /etc/corium/secrets/vrrp
raid:
  - name: k0s
    level: 1
    devices:
      - /dev/disk/by-id/ata-EXAMPLE_0001
      - { serial: EXAMPLE_0002, minSize: 500GB }
    mountPoint: /var/lib/k0s
addons:
  - name: metallb
    chart: oci://registry.example.net/charts/metallb
    version: 0.14.9
    namespace: metallb-system
    values:
      speaker:
        enabled: true
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    generateKey: true
    peers:
`;
  const lines = head.split("\n").slice(0, -1);
  for (let peer = 2; lines.length + 5 <= LINES; peer++) {
    const key = Buffer.alloc(32, peer).toString("base64");
    lines.push(`      - publicKey: ${key}`, `        endpoint: node-${peer}.example.net:51820`);
    lines.push("        allowedIPs:", `          - 10.9.0.${peer}/32`, "        persistentKeepalive: 25");
  }
  while (lines.length < LINES) lines.push("# a comment");
  return `${lines.join("\n")}\n`;
}

export const validateBenchmark: Benchmark = {
  name: "validate",
  title: `corium validate of a valid document of ${LINES} lines against corium version, start-up included`,
  async run() {
    const directory = mkdtempSync(join(tmpdir(), "corium-bench-"));
    try {
      const corium = join(directory, "corium");
      compileBinary(join(import.meta.dir, "../../main.ts"), corium, "0.0.0-bench");
      const document = join(directory, "node.yaml");
      writeFileSync(document, buildBenchmarkDocument());
      const times = timePrograms({
        version: [corium, "version"],
        validate: [corium, "validate", document],
        "cctl validate": [corium, "cctl", "validate", document],
      });
      const ratio = times.validate.wallMs / times.version.wallMs;
      return [...formatProgramTimes(times), `validate takes ${ratio.toFixed(2)} times as long as version`];
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
};
