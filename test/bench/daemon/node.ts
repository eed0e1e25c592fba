/**
 * Sets up a claimed, running node over /etc, /run and /var in a mount namespace. Its programs are fake shell scripts,
 * and a fake API server reports its Node as ready. The daemon, database, watches and generated files are real.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { renderExpectedFilesAndUnits } from "../../../apply/expected.ts";
import { parseDocument } from "../../../config/load.ts";
import { realRandom } from "../../../lib/host/random.ts";
import { k0sInstallArgv } from "../../../k0s/argv.ts";
import { K0S_BINARY, K0S_DATA_DIR, KUBELET_KUBECONFIG_PATH, k0sUnitFilePath } from "../../../k0s/paths.ts";
import type { OperatorRole } from "../../../lib/core/operator-role.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { fingerprintOfPem } from "../../../lib/pki/fingerprint.ts";
import { issueClientCertificate, createOperatorCa } from "../../../lib/pki/issue.ts";
import { createLegacyServerCertificate } from "../../support/mint-server.ts";
import type { CertificateAndKey } from "../../../lib/pki/model.ts";
import { FIREWALL_LOADED_FILE } from "../../../render/firewall/model.ts";
import { beginOperation } from "../../../state/runner.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { writeBootstrappedState } from "../../support/daemon.ts";
import { TYPICAL_DOCUMENT } from "./documents.ts";

const FACTS = { hostname: "n1", machineId: "m", addresses: {}, k0sVersion: "v1.36.3+k0s.2" };
const NETWORK_INTERFACE = {
  ifname: "eth0",
  flags: ["UP"],
  addr_info: [{ family: "inet", local: "192.0.2.5", prefixlen: 24, scope: "global" }],
};
export const BENCH_LOG_LINE_COUNT = 10_000;
export const BENCH_EVENT_COUNT = 10_000;
const OPERATIONS = 100;
const K0S_CERTIFICATES = 12;

const PROGRAMS: Readonly<Record<string, string>> = {
  systemctl: String.raw`printf 'LoadState=loaded\nActiveState=active\nSubState=running\nUnitFileState=enabled\n'`,
  journalctl: String.raw`case "$*" in *--output=json*) ;; *) exit ;; esac
order=cat; from=.
for word; do case $word in
  --reverse) order=tac ;; --lines=*) count=$(echo "$word" | tr -dc 0-9) ;; --cursor=*) from=$(echo "$word" | cut -c10-) ;;
esac; done
$order /var/journal.json | sed -n "/$from/,\$p" | head -n "$count"`,
  ip: `case "$*" in *addr*) echo '${JSON.stringify([NETWORK_INTERFACE])}' ;; *) echo [] ;; esac`,
  findmnt: `echo '{"filesystems":[]}'`,
  lsblk: `echo '{"blockdevices":[]}'`,
  ...Object.fromEntries(
    ["mdadm", "wg", "udevadm", "blkid", "timedatectl", "dmidecode", "nft"].map((name) => [name, ""]),
  ),
};

function put(path: string, content: string, mode = 0o600): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
}

function run(...argv: string[]): void {
  const { exitCode, stderr } = Bun.spawnSync(argv);
  if (exitCode !== 0) throw new Error(`${argv.join(" ")}: ${stderr.toString()}`);
}

/** Sets up the benchmark node and returns a client certificate for each role. */
export async function setUpBenchmarkNode(
  directory: string,
): Promise<Readonly<Record<OperatorRole, CertificateAndKey>>> {
  // Outside its own namespaces, this would mount over the machine's real /etc.
  if (process.pid !== 1) throw new Error("this runs in namespaces of its own alone: `bun run bench daemon`");
  run("ip", "link", "set", "lo", "up");
  run("hostname", FACTS.hostname);
  put(join(directory, "bin/k0s"), `#!/bin/sh\n[ "$1" != version ] || echo ${FACTS.k0sVersion}\n`, 0o755);
  run(
    "mount",
    "-t",
    "overlay",
    "overlay",
    "-o",
    `lowerdir=${directory}/bin:${dirname(K0S_BINARY)}`,
    dirname(K0S_BINARY),
  );
  for (const mountPoint of ["/usr/local/sbin", "/run", "/var", "/etc"]) {
    mkdirSync(join(directory, mountPoint), { recursive: true });
    run("mount", "--no-mtab", "--bind", join(directory, mountPoint), mountPoint);
  }
  for (const [name, script] of Object.entries(PROGRAMS))
    put(`/usr/local/sbin/${name}`, `#!/bin/sh\n${script}\n`, 0o755);
  put("/etc/machine-id", FACTS.machineId);
  put("/etc/os-release", 'PRETTY_NAME="Debian GNU/Linux 13 (trixie)"\n');
  put("/var/journal.json", Array.from({ length: BENCH_LOG_LINE_COUNT }, (_, at) => journalLine(at)).join(""));

  const now = { nowMs: Date.now(), random: realRandom };
  const authority = await createOperatorCa({ commonName: "bench", ...now });
  const paths = nodePaths();
  writeBootstrappedState(paths.stateDir, TYPICAL_DOCUMENT, {
    rendered: writeGeneratedFiles(),
    also: (state) => record(state, authority),
  });
  put(paths.config, TYPICAL_DOCUMENT);
  mkdirSync(paths.tmpDir);
  const own = await createLegacyServerCertificate({ hostname: FACTS.hostname, ...now });
  put(`${paths.apiDir}/server.pem`, own.privateKey + own.certificate);
  startFakeKubernetes(await createLegacyServerCertificate({ hostname: "localhost", ...now }));
  const issue = (role: OperatorRole) => issueClientCertificate({ authority, name: role, role, ...now });
  return { readonly: await issue("readonly"), operator: await issue("operator"), admin: await issue("admin") };
}

const journalLine = (at: number): string =>
  `${JSON.stringify({
    __CURSOR: `s=${"0".repeat(32)};i=${at};b=${"0".repeat(32)};m=${at};t=${at};x=${"0".repeat(16)}`,
    __REALTIME_TIMESTAMP: String(Date.now() * 1000),
    _SYSTEMD_UNIT: "k0scontroller.service",
    MESSAGE: `time="2026-01-01 10:00:00" level=info msg="${at} ${"what k0s says ".repeat(20)}" component=kubelet`,
  })}\n`;

/** Writes the files that a first boot generates, and returns their digests. */
function writeGeneratedFiles(): Record<string, string> {
  const { document, findings } = parseDocument(TYPICAL_DOCUMENT, { nowMs: Date.now() });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  const files = [...renderExpectedFilesAndUnits({ document, node: FACTS, owned: [] }).files.values()];
  for (const { path, content } of files) put(path, content);
  // The fake nft lists an empty table, so the firewall counts as unchanged.
  put(FIREWALL_LOADED_FILE, "");
  const command = [K0S_BINARY, ...(k0sInstallArgv(document, {}) ?? []).slice(1)];
  put(k0sUnitFilePath("k0scontroller"), `[Service]\nExecStart=${command.join(" ")}\n`);
  return Object.fromEntries(files.map(({ path, content }) => [path, sha256Of(content)]));
}

/** Records the claim and the history of a long-running node. */
function record(state: NodeStateStore, { certificate }: CertificateAndKey): void {
  const atMs = Date.now();
  state.claim.record({ operatorCA: certificate, fingerprint: fingerprintOfPem(certificate) ?? "", atMs, by: "enroll" });
  state.transaction(() => {
    for (let at = 0; at < BENCH_EVENT_COUNT; at++) {
      state.events.add({
        atMs,
        kind: "config-in-sync",
        severity: "info",
        message: "the node is back in sync with the applied document",
      });
    }
  });
  for (let at = 0; at < OPERATIONS; at++) {
    const begun = beginOperation({ host: { clock: { nowMs: Date.now } }, state, version: "bench" }, "apply", {
      kind: "local",
    });
    if (begun.ok) begun.value.succeed();
  }
}

function startFakeKubernetes({ certificate, privateKey }: CertificateAndKey): void {
  const ready = { kind: "Node", status: { conditions: [{ type: "Ready", status: "True" }] } };
  const { port } = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    tls: { cert: certificate, key: privateKey },
    fetch: ({ url }) => Response.json(url.includes("/nodes/") ? ready : { items: [] }),
  });
  const pem = `${K0S_DATA_DIR}/kubelet/pki/kubelet-client-current.pem`;
  put(pem, certificate + privateKey);
  for (let at = 0; at < K0S_CERTIFICATES; at++) put(`${K0S_DATA_DIR}/pki/part${at}.crt`, certificate);
  const cluster = { server: `https://localhost:${port}`, "certificate-authority": `${K0S_DATA_DIR}/pki/part0.crt` };
  const user = { "client-certificate": pem, "client-key": pem };
  put(KUBELET_KUBECONFIG_PATH, JSON.stringify({ clusters: [{ cluster }], users: [{ user }] }));
}
