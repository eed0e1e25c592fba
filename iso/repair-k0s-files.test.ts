/** Tests the script that repairs what a power loss leaves of the files of k0s, containerd, the kubelet and the CNI. */
import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { KUBELET_DIRECTORIES } from "../config/kubernetes/kubelet-directory.ts";
import { addClusterSettingsToToken, replaceJoinTokenServer } from "../k0s/access/token.ts";
import { parseKubeconfigCredentials } from "../k0s/membership/parse.ts";
import { K0S_JOIN_TOKEN_PATH, K0S_UNITS, KUBELET_KUBECONFIG_PATH, kubeletCertificatePath } from "../k0s/paths.ts";
import { BUNDLES_DIRECTORY } from "../k0s/pods/directory-users.ts";
import { Secret } from "../lib/core/secret.ts";

type Files = Readonly<Record<string, string>>;

const SCRIPT = "/usr/lib/corium/repair-k0s-files";
const CONFLIST = "/etc/cni/net.d/10-kuberouter.conflist";
const NETWORK = "/var/lib/cni/networks/mynet";
const CONTENT = "/var/lib/k0s/containerd/io.containerd.content.v1.content";
const REPLACEABLE = [
  KUBELET_KUBECONFIG_PATH,
  ...KUBELET_DIRECTORIES.map((directory) => `${directory}/pki/kubelet-client.key.tmp`),
  "/var/lib/k0s/containerd/io.containerd.grpc.v1.introspection/uuid",
  CONFLIST,
  "/etc/cni/net.d/00-multus.conf",
];

const directory = mkdtempSync(join(tmpdir(), "repair-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const fill = (paths: readonly string[], text: string): Files => Object.fromEntries(paths.map((path) => [path, text]));

/** Runs the script on a tree with these files, and returns those that remain and what it printed. */
function repair(files: Files): { readonly root: string; readonly left: Files; readonly output: string } {
  const root = mkdtempSync(join(directory, "root-"));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const env = { PATH: "/usr/bin:/bin", CORIUM_ROOT: root };
  const { exitCode, stdout, stderr } = Bun.spawnSync([join(import.meta.dir, "rootfs", SCRIPT)], { env });
  expect({ exitCode, stderr: stderr.toString() }).toEqual({ exitCode: 0, stderr: "" });
  const remaining = Object.keys(files).filter((path) => existsSync(join(root, path)));
  const left = Object.fromEntries(remaining.map((path) => [path, readFileSync(join(root, path), "utf8")]));
  return { root, left, output: stdout.toString().replaceAll(root, "") };
}

describe("files that their owner creates again", () => {
  test.each([
    ["empty", ""],
    ["filled with NUL bytes", "\0".repeat(36)],
    ["partly filled with NUL bytes", "apiVersion: v1\n\0\0\0"],
  ])("are removed and named if they are %s", (_, text) => {
    const { left, output } = repair(fill(REPLACEABLE, text));
    expect(left).toEqual({});
    for (const path of REPLACEABLE) expect(output).toContain(`removed ${path}, which was empty or corrupt\n`);
  });

  test("are kept if they are intact", () => {
    const files = fill(REPLACEABLE, "zürich");
    expect(repair(files)).toMatchObject({ left: files, output: "" });
  });
});

test("keeps keys, certificates and datastores, even if they are empty", () => {
  const own = ["pki/ca.key", "pki/sa.key", "db/state.db", "etcd/member/snap/db"].map((path) => `/var/lib/k0s/${path}`);
  const files = fill([...own, ...KUBELET_DIRECTORIES.map((each) => kubeletCertificatePath(each, "client"))], "");
  expect(repair(files)).toMatchObject({ left: files, output: "" });
});

test("releases all pod addresses, and keeps the position of the next one", () => {
  const kept = { [`${NETWORK}/lock`]: "", [`${NETWORK}/last_reserved_ip.0`]: "10.244.0.3" };
  const addresses = { [`${NETWORK}/10.244.0.2`]: "", ...fill([`${NETWORK}/10.244.0.3`, `${NETWORK}/fd00::a`], "id") };
  const { left, output } = repair({ ...kept, ...addresses });
  expect(left).toEqual(kept);
  expect(output).toBe("released the pod addresses of the previous boot: 3\n");
});

test("removes the unfinished parts of images, and keeps the finished ones", () => {
  const kept = { [`${CONTENT}/blobs/sha256/ab`]: "layer" };
  const { left, output } = repair({ ...kept, [`${CONTENT}/ingest/cd/data`]: "lay" });
  expect(left).toEqual(kept);
  expect(output).toBe(`removed ${CONTENT}/ingest/cd, an unfinished part of an image\n`);
});

test("changes nothing when k0s restarts while pods run", () => {
  const inUse = [`${NETWORK}/10.244.0.2`, `${CONTENT}/ingest/cd/data`, `${BUNDLES_DIRECTORY}/pod/config.json`];
  const files = fill([...REPLACEABLE, ...inUse], "");
  expect(repair(files)).toMatchObject({ left: files, output: "" });
});

describe("the kubelet's empty kubeconfig", () => {
  const SERVER = "https://[fd00::10]:6443";
  const AUTHORITY = "the cluster's CA\n".repeat(70);
  const certificates = KUBELET_DIRECTORIES.map((each) => kubeletCertificatePath(each, "client"));

  /** Returns a token in the layout of k0s, with the changes that a controller makes to it. */
  function createToken(user: string, authorityLine = `certificate-authority-data: ${btoa(AUTHORITY)}`): string {
    const kubeconfig = `apiVersion: v1
clusters:
- cluster:
    ${authorityLine}
    server: https://192.0.2.10:6443
  name: k0s
contexts:
- context:
    cluster: k0s
    user: ${user}
  name: k0s
current-context: k0s
kind: Config
users:
- name: ${user}
  user:
    token: abcdef.0123456789abcdef
`;
    const original = new Secret("token", gzipSync(kubeconfig).toString("base64"));
    const moved = replaceJoinTokenServer(original, () => new URL(SERVER));
    const settings = { kubeletDirectory: KUBELET_DIRECTORIES[0], revoked: [{ issuer: "ca", serial: "01" }] };
    const token = moved.ok ? addClusterSettingsToToken(moved.value, { ...settings, inherited: {} }) : moved;
    if (!token.ok) throw new Error(token.error.message);
    return `${token.value.reveal()}\n`;
  }

  const worker = { [KUBELET_KUBECONFIG_PATH]: "", [K0S_JOIN_TOKEN_PATH]: createToken("kubelet-bootstrap") };

  test.each(certificates)("is rebuilt on a worker from the join token and %s", (path) => {
    const { root, left, output } = repair({ ...worker, [path]: "pem" });
    expect(parseKubeconfigCredentials(left[KUBELET_KUBECONFIG_PATH] ?? "")).toEqual({
      server: SERVER,
      authority: { text: AUTHORITY },
      certificate: { path },
      key: { path },
    });
    expect(statSync(join(root, KUBELET_KUBECONFIG_PATH)).mode & 0o777).toBe(0o600);
    expect(output).toBe(`rebuilt ${KUBELET_KUBECONFIG_PATH}, which was empty or corrupt\n`);
  });

  const certificate = fill(certificates.slice(0, 1), "pem");
  const withToken = (token: string): Files => ({ ...certificate, [K0S_JOIN_TOKEN_PATH]: token });

  test.each<[string, Files]>([
    ["there is no certificate", {}],
    ["both kubelet directories have a certificate", fill(certificates, "pem")],
    ["the token is a controller's", withToken(createToken("controller-bootstrap"))],
    ["the token has no CA", withToken(createToken("kubelet-bootstrap", "insecure-skip-tls-verify: true"))],
    ["the token is invalid", withToken("invalid")],
  ])("is removed if %s", (_, files) => {
    const { left } = repair({ ...worker, ...files });
    expect(left).toEqual({ [K0S_JOIN_TOKEN_PATH]: worker[K0S_JOIN_TOKEN_PATH], ...files });
  });

  test("is not replaced once it has content", () => {
    const files = { ...worker, ...certificate, [KUBELET_KUBECONFIG_PATH]: "kind: Config\n" };
    expect(repair(files)).toMatchObject({ left: files, output: "" });
  });
});

test.each([...K0S_UNITS])("the script runs before each start of %s", (unit) => {
  const dropIn = join(import.meta.dir, `rootfs/usr/lib/systemd/system/${unit}.service.d/50-corium.conf`);
  expect(readFileSync(dropIn, "utf8")).toContain(`\nExecStartPre=-${SCRIPT}\n`);
});
