/**
 * Runs a real Kubernetes control plane without a kubelet: etcd, the API server and the controllers that the tests need,
 * all on loopback. Corium's code reaches it through `k0s.sh`, which replaces the k0s binary.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { createRealHost } from "../../lib/host/real.ts";
import { K0S_BINARY } from "../../k0s/paths.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import {
  createSimAuthority,
  issueSimCertificate,
  type PemCertKeyPair,
  type SimCertificateSubject,
} from "../qemu/k0s-sim/certificates.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { pathWithKubernetesTools } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";

/** The programs that these tests need, which `./dev test` installs. etcdctl comes with etcd. */
export const KUBERNETES_BINARIES = ["kube-apiserver", "kube-controller-manager", "kubectl", "etcd"] as const;

export interface KubernetesTestCluster {
  /** The real host, with calls of k0s redirected to this cluster. */
  readonly host: Host;
  /** Returns the same host with another kubeconfig, to act as another user or to reach a server that is down. */
  hostWith(kubeconfig: string): Host;
  readonly server: string;
  readonly etcdUrl: string;
  readonly authority: PemCertKeyPair;
  etcdctl(...argv: readonly string[]): Promise<ExecResult>;
  kubectl(...argv: readonly string[]): Promise<ExecResult>;
  /** Creates or updates objects, and throws kubectl's error on failure. */
  apply(...objects: readonly object[]): Promise<void>;
  /** Patches an object's status, as a kubelet or a controller would. */
  patchStatus(resource: string, name: string, status: object, namespace?: string): Promise<void>;
  kubeconfig(subject: SimCertificateSubject): Promise<string>;
  stop(): Promise<void>;
}

const CONTROLLERS = [
  "clusterrole-aggregation-controller",
  "disruption-controller",
  "certificatesigningrequest-approving-controller",
  "certificatesigningrequest-signing-controller",
  "garbage-collector-controller",
];

export async function startKubernetesTestCluster(
  etcdFlags: Readonly<Record<string, string>> = {},
): Promise<KubernetesTestCluster> {
  const directory = mkdtempSync(join(tmpdir(), "corium-kubernetes-"));
  const file = (name: string, text = ""): string => {
    const path = join(directory, name);
    if (text !== "") writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  const [etcdPort, peerPort, port] = [await findFreePort(), await findFreePort(), await findFreePort()];
  const etcd = `http://127.0.0.1:${etcdPort}`;
  const peer = `http://127.0.0.1:${peerPort}`;
  const server = `https://127.0.0.1:${port}`;
  const env = {
    PATH: pathWithKubernetesTools,
    HOME: directory,
    KUBECONFIG: file("admin.conf"),
    ETCDCTL_ENDPOINTS: etcd,
  };

  const children: Bun.Subprocess[] = [];
  const start = (program: string, flags: Readonly<Record<string, string>>): void => {
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    // setpriv kills the child even if the test process is killed before it can stop it.
    const argv = ["setpriv", "--pdeathsig", "KILL", program, ...args];
    const log = Bun.file(file(`${program}.log`));
    children.push(Bun.spawn(argv, { cwd: directory, env, stdin: "ignore", stdout: log, stderr: log }));
  };

  const authority = await createSimAuthority("kubernetes-ca");
  const serving = await issueSimCertificate(authority, { commonName: "kube-apiserver", sans: ["127.0.0.1"] });
  const kubeconfig = async (subject: SimCertificateSubject): Promise<string> => {
    const client = await issueSimCertificate(authority, subject);
    const data = (text: string): string => Buffer.from(text).toString("base64");
    return stringify({
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "k0s", cluster: { server, "certificate-authority-data": data(authority.cert) } }],
      users: [
        { name: "own", user: { "client-certificate-data": data(client.cert), "client-key-data": data(client.key) } },
      ],
      contexts: [{ name: "k0s", context: { cluster: "k0s", user: "own" } }],
      "current-context": "k0s",
    });
  };
  const admin = file("admin.conf", await kubeconfig({ commonName: "admin", organization: "system:masters" }));
  const ca = { cert: file("ca.crt", authority.cert), key: file("ca.key", authority.key) };

  start("etcd", {
    name: "c1",
    "data-dir": file("etcd"),
    "listen-client-urls": etcd,
    "advertise-client-urls": etcd,
    "listen-peer-urls": peer,
    "initial-advertise-peer-urls": peer,
    "initial-cluster": `c1=${peer}`,
    "unsafe-no-fsync": "true",
    ...etcdFlags,
  });
  start("kube-apiserver", {
    "etcd-servers": etcd,
    "bind-address": "127.0.0.1",
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "secure-port": String(port),
    "tls-cert-file": file("server.crt", serving.cert),
    "tls-private-key-file": file("server.key", serving.key),
    "client-ca-file": ca.cert,
    "service-account-issuer": "https://kubernetes.default.svc",
    "service-account-key-file": ca.cert,
    "service-account-signing-key-file": ca.key,
    "service-cluster-ip-range": "10.96.0.0/16",
    "authorization-mode": "Node,RBAC",
    "enable-bootstrap-token-auth": "true",
    "enable-admission-plugins": "NodeRestriction",
    // No controller here creates the service accounts that pods would need.
    "disable-admission-plugins": "ServiceAccount",
  });
  const k0s = join(import.meta.dir, "k0s.sh");
  const real = createRealHost({ path: pathWithKubernetesTools });
  const hostIn = (hostEnv: Readonly<Record<string, string>>): Host => ({
    ...real,
    exec: (request) => {
      const [program, ...rest] = request.argv;
      if (program !== K0S_BINARY) throw new Error(`only k0s is asked here, not ${program}`);
      return real.exec({ ...request, argv: [k0s, ...rest], env: { ...request.env, ...hostEnv } });
    },
  });
  const host = hostIn(env);
  const kubectl: KubernetesTestCluster["kubectl"] = (...argv) => host.exec({ argv: [K0S_BINARY, "kubectl", ...argv] });
  const runKubectlOrThrow = async (...argv: readonly string[]): Promise<void> => {
    const result = await kubectl(...argv);
    if (result.exitCode !== 0) throw new Error(`kubectl ${argv.join(" ")}: ${result.stderr}`);
  };

  const stop = async (): Promise<void> => {
    for (const child of children.toReversed()) {
      child.kill("SIGKILL");
      await child.exited;
    }
    rmSync(directory, { recursive: true, force: true });
  };

  const crashLog = (): string | undefined => {
    const dead = children.find((child) => child.exitCode !== null);
    return dead && readFileSync(join(directory, "kube-apiserver.log"), "utf8").split("\n").slice(-20).join("\n");
  };
  try {
    await until("the API server is ready", async () => {
      const why = crashLog();
      if (why !== undefined) throw new Error(why);
      return (await kubectl("get", "--raw", "/readyz")).exitCode === 0;
    });
  } catch (error) {
    await stop();
    throw error;
  }
  start("kube-controller-manager", {
    kubeconfig: admin,
    controllers: CONTROLLERS.join(),
    "leader-elect": "false",
    "secure-port": "0",
    "cluster-signing-cert-file": ca.cert,
    "cluster-signing-key-file": ca.key,
  });
  let count = 0;
  return {
    host,
    hostWith: (text) => hostIn({ ...env, KUBECONFIG: file(`${(count += 1)}.conf`, text) }),
    etcdctl: (...argv) => real.exec({ argv: ["etcdctl", ...argv], env }),
    server,
    etcdUrl: etcd,
    authority,
    kubectl,
    apply: (...objects) => {
      const text = objects.map((object) => stringify(object)).join("---\n");
      return runKubectlOrThrow("apply", "-f", file(`${(count += 1)}.yaml`, text));
    },
    patchStatus: (resource, name, status, namespace = "default") => {
      const patch = JSON.stringify({ status });
      return runKubectlOrThrow(
        "patch",
        resource,
        name,
        "-n",
        namespace,
        "--subresource=status",
        "--type=merge",
        "-p",
        patch,
      );
    },
    kubeconfig,
    stop,
  };
}
