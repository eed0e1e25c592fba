// budget: 120 s
/**
 * Tests moving a lone member of a real etcd to another address, with certificates and flags like those that k0s uses.
 */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createRealHost } from "../../lib/host/real.ts";
import { ETCD_CLIENT_TLS_FILES, LOCAL_ETCD_URL } from "../../k0s/cluster/etcd-gateway.ts";
import { listEtcdMembersWithIds, setEtcdPeerAddress } from "../../k0s/cluster/peer-url.ts";
import type { Host } from "../../lib/core/ports.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import { pathWithKubernetesTools, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-etcd-"));
const env = { PATH: pathWithKubernetesTools };
let etcd: Bun.Subprocess | undefined;

async function stop(): Promise<void> {
  etcd?.kill("SIGKILL");
  await etcd?.exited;
}
afterAll(() => stop().then(() => rmSync(directory, { recursive: true })));

function file(path: string, text?: string): string {
  const own = join(directory, basename(path));
  if (text !== undefined) writeFileSync(own, text, { mode: 0o600 });
  return own;
}

testNeeding(
  ["etcd"],
  "a moved etcd member keeps its old peer URL until it is updated, and then keeps the new one",
  async () => {
    const authority = await createSimAuthority("etcd-ca");
    const server = await issueSimCertificate(authority, { commonName: "etcd-server", sans: ["127.0.0.1"] });
    const client = await issueSimCertificate(authority, { commonName: "apiserver-etcd-client" });
    const ca = file(ETCD_CLIENT_TLS_FILES.authority, authority.cert);
    const [cert, key] = [file("server.crt", server.cert), file("server.key", server.key)];
    const own = [
      "--cert",
      file(ETCD_CLIENT_TLS_FILES.certificate, client.cert),
      "--key",
      file(ETCD_CLIENT_TLS_FILES.key, client.key),
    ];
    const [url, peerPort] = [`https://127.0.0.1:${await findFreePort()}`, await findFreePort()];
    const real = createRealHost();
    const host: Host = {
      ...real,
      files: { ...real.files, readText: (path) => real.files.readText(file(path)) },
      http: (request) => real.http({ ...request, url: request.url.replace(LOCAL_ETCD_URL, url) }),
    };
    const startAt = async (address: string): Promise<void> => {
      await stop();
      const peer = `https://${address}:${peerPort}`;
      const tls = ["", "peer-"].flatMap((side) =>
        [`trusted-ca-file=${ca}`, `cert-file=${cert}`, `key-file=${key}`, "client-cert-auth"].map(
          (flag) => side + flag,
        ),
      );
      const urls = [`listen-client-urls=${url}`, `advertise-client-urls=${url}`, `listen-peer-urls=${peer}`];
      const flags = ["name=n1", `data-dir=${file("data")}`, `initial-advertise-peer-urls=${peer}`, ...urls, ...tls];
      const argv = ["setpriv", "--pdeathsig", "KILL", "etcd", ...flags.map((flag) => `--${flag}`)];
      etcd = Bun.spawn(argv, { env, stdout: "ignore", stderr: "ignore" });
      await until("etcd answers", async () => (await listEtcdMembersWithIds(host)).ok);
    };
    const listMembers = (): Promise<string> =>
      Bun.spawn(["etcdctl", "--endpoints", url, "--cacert", ca, ...own, "member", "list"], { env }).stdout.text();

    await startAt("127.0.0.1");
    await startAt("127.0.0.2");
    expect(await listEtcdMembersWithIds(host)).toMatchObject({ value: { members: [{ name: "n1" }] } });
    expect(await listMembers()).toContain(`n1, https://127.0.0.1:${peerPort},`);
    expect([await setEtcdPeerAddress(host, "127.0.0.2"), await setEtcdPeerAddress(host, "127.0.0.2")]).toMatchObject([
      { ok: true },
      { ok: true },
    ]);
    await startAt("127.0.0.2");
    expect(await listMembers()).toContain("n1, https://127.0.0.2:2380,");
  },
  100_000,
);
