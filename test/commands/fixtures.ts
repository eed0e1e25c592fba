/** The operator's files, and what the nodes respond unless a row of the table says otherwise. */
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { realRandom } from "../../lib/host/random.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { signUnlockIdentity } from "../../lib/pki/unlock-identity.ts";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { sampleImageBundle } from "../support/fake-images.ts";
import { createLegacyServerCertificate } from "../support/mint-server.ts";
import { runCctl } from "../support/run-cctl.ts";
import {
  encryptSampleBackup,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
} from "../support/sample-backup.ts";
import { unwrap } from "../support/unwrap.ts";

/**
 * Maps a method and a path to the fields of the response that matter. The key of a dry run may end in ` dry-run`. A key
 * that starts with a node's name adds fields to that node's response.
 */
export type Responses = Readonly<Record<string, object>>;

/** Node N is at 192.0.2.N. The fourth is claimed, but has no document. */
export const CONTROLLERS = ["n1", "n2", "n3"];
export const NODES = [...CONTROLLERS, "n4"];
export const hostOf = (node: string): string => `192.0.2.${node.slice(1)}`;
export const overlayKeyOf = (node: string): string => Buffer.alloc(32, node).toString("base64");

const STORE = "/home/ann/.corium";
const identity = await createLegacyServerCertificate({ hostname: "n1", nowMs: Date.now(), random: realRandom });
export const fingerprintOf = (node: string): string =>
  node === "n1" ? (fingerprintOfPem(identity.certificate) ?? "") : `SHA256:${node.repeat(21)}A`;

export const LOCKED_NODE = {
  hostname: "n1",
  reason: "the firmware has changed",
  nodeCertificate: identity.certificate,
  signature: signUnlockIdentity(fingerprintOf("n1"), identity.privateKey),
};

const sshKeyOf = (user: string): string =>
  `ssh-ed25519 ${btoa(`\0\0\0\vssh-ed25519\0\0\0 ${user.padEnd(32)}`)} ${user}`;

export function renderDocument(node: string, more: object = {}): string {
  const others = CONTROLLERS.filter((other) => other !== node);
  const peers = others.map((peer) => ({
    publicKey: overlayKeyOf(peer),
    allowedIPs: [`10.9.0.${peer.slice(1)}/32`],
  }));
  return JSON.stringify({
    role: "controller+worker",
    node: { name: node },
    cluster: { name: "shop", endpoint: "192.0.2.50" },
    ha: { enabled: true, virtualIP: "192.0.2.50/24", unicastPeers: others.map(hostOf), authPass: "secret" },
    wireguard: [
      {
        name: "wg0",
        address: [`10.9.0.${node.slice(1)}/24`],
        listenPort: 51820,
        privateKey: overlayKeyOf("key"),
        peers,
      },
    ],
    registries: [{ host: "r.example.net", user: "ann", password: "old" }],
    access: { ssh: [sshKeyOf("ann"), sshKeyOf("bob")] },
    ...more,
  });
}

const backupKey = await generateBackupKeyPair();
const backupFacts = { ...SAMPLE_BACKUP_FACTS, withoutQuorum: true };
const backup = unwrap(await encryptSampleBackup(backupFacts, SAMPLE_BACKUP_CONTENT, [backupKey.recipient]));
const pins = NODES.map((name) => [`${hostOf(name)}:7443`, { fingerprint: fingerprintOf(name), name }]);

const FILES = {
  [`${STORE}/config.yaml`]: JSON.stringify({ nodes: Object.fromEntries(pins) }),
  [`${STORE}/backups.key`]: backupKey.key.reveal(),
  "/backup.age": backup.bytes,
  "/apps.tar": sampleImageBundle("apps").content,
  "/recovery.key": generateRecoveryKey(realRandom).reveal(),
  "/overlay.key": overlayKeyOf("shared"),
  "/password": "new-pass",
  "/bob.pub": sshKeyOf("bob"),
  "/eve.pub": sshKeyOf("eve"),
  "/n1.yaml": renderDocument("n1"),
  "/shared.yaml": "addons: []\n",
  "/n4.yaml":
    "role: worker\nnode: { name: n4 }\ncluster: { name: shop }\njoin: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n",
  "/invalid.yaml": "machines: 1\n",
  "/one-machine.yaml": `all: { cluster: { name: shop } }\nmachines: [{ name: n1, role: single, address: ${hostOf("n1")} }]\n`,
  "/cluster.yaml": JSON.stringify({
    all: { cluster: { name: "shop", endpoint: "192.0.2.50" } },
    machines: CONTROLLERS.map((name) => ({ name, role: "controller+worker", address: hostOf(name) })),
  }),
};

const template = fakeHost({ nowMs: Date.now() });
for (const line of ["pki init", "pki init --dir /new-ca", "pki issue --name bob --role admin --to /bob"])
  await runCctl(template, line.split(" "));

export const OPERATOR_FINGERPRINT = fingerprintOfPem(template.text(`${STORE}/client.crt`) ?? "");

export function createOperator(files: Readonly<Record<string, string>> = {}): FakeHost {
  const operator = fakeHost({ nowMs: template.clock.nowMs() });
  for (const [path, content] of Object.entries({ ...readFiles(template), ...FILES, ...files }))
    if (content !== undefined) operator.put(path, content, { mode: 0o600 });
  return operator;
}

export const readFiles = (host: FakeHost): Readonly<Record<string, string | undefined>> =>
  Object.fromEntries(host.paths().map((path) => [path, host.text(path)]));

/** Adds these fields to the response of every controller. */
export const onControllers = (route: string, fields: object): Responses =>
  Object.fromEntries(CONTROLLERS.map((node) => [`${node} ${route}`, fields]));

export function listDefaultResponses(node: string): Responses {
  const controlPlane = { members: CONTROLLERS, self: node, leader: "n1" };
  const members = CONTROLLERS.map((name) => ({ name, up: true }));
  const release = { version: "0.2.0", digest: "old" };
  const upgrade = { plan: { from: release, to: { version: "0.3.0", digest: "new" } } };
  const backupName = formatBackupFileName("n1", backupFacts.cluster.id, backupFacts.at);
  if (node === "n4")
    return {
      "GET /v1/node": { hostname: node, phase: "provisioning", setup: { k0sVersion: "v1.36.8+k0s.0" } },
      "POST /v1/config dry-run": { status: "planned", role: "worker", firstBoot: { confirmation: "plan" } },
    };
  return {
    "GET /v1/node": {
      hostname: node,
      machineID: node,
      bootstrapped: true,
      phase: "in-service",
      role: "controller+worker",
      cluster: "shop",
      clusterID: "shop",
      kubernetes: { version: "v1.36.8+k0s.0", active: true, nodeReady: true },
      config: { state: "in-sync" },
      ha: { holder: node === "n1" },
      overlay: [{ name: "wg0", up: true, publicKey: overlayKeyOf(node) }],
      encryption: { isBoundToTpm: true, recoveryKey: "present" },
    },
    "GET /v1/config": { document: renderDocument(node) },
    "GET /v1/config/status": { state: "in-sync" },
    "POST /v1/config dry-run": {
      status: "planned",
      role: "controller+worker",
      fields: [{ path: "time.servers", class: "safe", new: ["ntp.example.net"] }],
      etag: "x",
      controlPlane,
      unicastSourceIp: hostOf(node),
    },
    "POST /v1/config": { status: "awaiting-confirmation" },
    "GET /v1/operations/op1": { id: "op1", phase: "succeeded" },
    "GET /v1/upgrade": { running: release, target: upgrade.plan.to },
    "GET /v1/upgrade/cluster": { controlPlane, nodes: CONTROLLERS.map((name) => ({ name, ready: true })) },
    "POST /v1/upgrade/apply": upgrade,
    "POST /v1/upgrade/rollback": upgrade,
    "POST /v1/upgrade/kernel-args": upgrade,
    "POST /v1/upgrade/stage": upgrade,
    "GET /v1/etcd": { name: node, leader: "n1", members, datastore: { sizeBytes: 2 ** 30, inUseBytes: 2 ** 20 } },
    "POST /v1/handover": { stack: "cilium", controlPlane },
    "POST /v1/backup": { name: backupName },
    [`GET /v1/backup/${backupName}`]: backup.bytes,
  };
}
