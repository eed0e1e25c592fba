// budget: 180 s
/** Tests saving the data of a real etcd member that has lost its two peers and was then restarted. */
import { afterAll, expect } from "bun:test";
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { formatEtcdPeerUrl } from "../../k0s/cluster/peer-url.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { readK0sArchive } from "../../lib/archive/k0s-archive.ts";
import { collectStream } from "../../lib/archive/stream.ts";
import type { Host } from "../../lib/core/ports.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { until } from "../../sandbox/until.ts";
import { listControllersIfQuorumLost, takeBackupWithoutQuorum } from "../../supervisor/backup/without-quorum.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import { pathWithKubernetesTools, testNeeding } from "../runner/needs.ts";
import { fakeHost } from "../support/fake-host.ts";

const root = mkdtempSync(join(tmpdir(), "corium-quorum-"));
const PKI = join(root, K0S_DATA_DIR, "pki");
/** The peer port is fixed, so each run has loopback addresses of its own. */
const SUBNET = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
const MEMBERS = [1, 2, 3].map((n) => ({ name: `c${n}`, address: `${SUBNET}.${n}`, isSelf: n === 1 }));
const SURVIVOR = { name: "c1", address: `${SUBNET}.1` };
const SURVIVOR_DATA = join(root, K0S_DATA_DIR, "etcd");

const real = createRealHost({ path: pathWithKubernetesTools });
const host: Host = {
  ...fakeHost(),
  clock: real.clock,
  http: real.http,
  files: {
    ...fakeHost().files,
    readText: (path) => real.files.readText(join(root, path)),
    readChunks: (path, range) => real.files.readChunks(join(root, path), range),
    stat: (path) => real.files.stat(join(root, path)),
    list: (path) => real.files.list(join(root, path)),
    write: (path, content, options) => real.files.write(join(root, path), content, options),
  },
};

const running: Bun.Subprocess[] = [];
async function killAll(): Promise<void> {
  for (const etcd of running) etcd.kill("SIGKILL");
  await Promise.all(running.splice(0).map(({ exited }) => exited));
}
afterAll(() => killAll().then(() => rmSync(root, { recursive: true })));

const formatMemberFlags = (own: typeof SURVIVOR, all: readonly (typeof SURVIVOR)[], data: string): string[] => [
  `--name=${own.name}`,
  `--data-dir=${data}`,
  `--initial-advertise-peer-urls=${formatEtcdPeerUrl(own.address)}`,
  `--initial-cluster=${all.map(({ name, address }) => `${name}=${formatEtcdPeerUrl(address)}`).join()}`,
];

function startMember(own: typeof SURVIVOR, data: string): void {
  const flags = [
    ...formatMemberFlags(own, MEMBERS, data),
    `--listen-peer-urls=${formatEtcdPeerUrl(own.address)}`,
    ...["listen", "advertise"].map((verb) => `--${verb}-client-urls=http://${own.address}:2379`),
    `--peer-trusted-ca-file=${PKI}/etcd/ca.crt`,
    `--peer-cert-file=${PKI}/etcd/peer.crt`,
    `--peer-key-file=${PKI}/etcd/peer.key`,
  ];
  const options = { env: { PATH: pathWithKubernetesTools }, stdout: "ignore", stderr: "ignore" } as const;
  running.push(Bun.spawn(["setpriv", "--pdeathsig", "KILL", "etcd", ...flags], options));
}

const etcdctl = (...args: readonly string[]) =>
  real.exec({ argv: ["etcdctl", `--endpoints=http://${SURVIVOR.address}:2379`, ...args] });
const put = (key: string) =>
  until(`etcd stores ${key}`, async () => (await etcdctl("put", key, "kept")).exitCode === 0);

async function writeCertificates(): Promise<void> {
  const ca = await createSimAuthority("etcd-ca");
  // Connections between loopback addresses come from 127.0.0.1, which etcd looks for in the certificate.
  const sans = [...MEMBERS.map(({ address }) => address), "127.0.0.1"];
  const pairs = { ca, "etcd/ca": ca, "etcd/peer": await issueSimCertificate(ca, { commonName: "peer", sans }) };
  for (const [name, { cert, key }] of Object.entries(pairs)) {
    await Bun.write(`${PKI}/${name}.crt`, cert);
    await Bun.write(`${PKI}/${name}.key`, key);
  }
}

testNeeding(
  ["etcd"],
  "the copy of a member that restarted without quorum restores to a cluster that has its data and takes writes",
  async () => {
    await writeCertificates();
    for (const member of MEMBERS) startMember(member, member.isSelf ? SURVIVOR_DATA : join(root, member.name));
    const listStarted = async () => (await etcdctl("member", "list")).stdout.match(/, started,/g) ?? [];
    await until("all members have started", async () => (await listStarted()).length === MEMBERS.length);
    await put("before");
    // A snapshot makes etcd commit its pending batch to the database file.
    expect(await etcdctl("snapshot", "save", join(root, "unused.db"))).toMatchObject({ exitCode: 0 });
    await until("a majority responds", async () => (await listControllersIfQuorumLost(host)) === undefined);

    await killAll();
    startMember(SURVIVOR, SURVIVOR_DATA);
    await until("the survivor lists every member", async () =>
      Bun.deepEquals(await listControllersIfQuorumLost(host), MEMBERS),
    );
    expect(await takeBackupWithoutQuorum(host, "/staging")).toEqual({ ok: true, value: "/staging/k0s.tar.gz" });
    await killAll();

    const [snapshot, restored] = [join(root, "snapshot.db"), join(root, "restored")];
    for await (const { name, content } of readK0sArchive(host.files.readChunks("/staging/k0s.tar.gz")))
      if (name === "etcd-snapshot.db") await Bun.write(snapshot, await collectStream(content));
    const flags = formatMemberFlags(SURVIVOR, [SURVIVOR], restored);
    expect(await etcdctl("snapshot", "restore", snapshot, ...flags)).toMatchObject({ exitCode: 0 });
    startMember(SURVIVOR, restored);
    await put("after");
    expect((await etcdctl("get", "before")).stdout).toBe("before\nkept\n");
  },
  170_000,
);
