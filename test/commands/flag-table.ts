/** A flag that changes what a command does to machines has a row here or in table.ts. Any other is a plain flag. */
import { CLUSTER_APPLY_ROWS } from "./cluster-apply-rows.ts";
import { LOCKED_NODE, fingerprintOf } from "./fixtures.ts";
import type { ChangingCommand } from "./table.ts";

/**
 * The flags that are in no row, by command. Each one only supplies a value, sets the pace, lifts a refusal or chooses
 * the output, so the command takes the same steps with it.
 */
export const PLAIN_FLAGS: Readonly<Record<string, string>> = {
  "access ssh add": "key",
  "access ssh revoke": "key",
  "addon remove": "no-backup, plan",
  apply: "if-match, key-elsewhere, kubernetes, no-backup, own-patch",
  backup: "recipient",
  "backup run": "file",
  "cluster apply": `acknowledge-pcr7, allow-version-skew, confirm-within, interface, key, key-elsewhere,
    kubeconfig, kubernetes, no-backup, no-kubeconfig, own-patch, parallel, prefer, secret, timeout, volume-data`,
  "cluster move": "confirm-within, file, to",
  "cluster recover": "timeout",
  "cluster registry-password": "confirm-within",
  "cluster replace": "confirm-within, kubernetes, secret",
  "cluster sans": "confirm-within",
  "cluster vrrp-password": "confirm-within",
  "cluster vrrp-peers": "confirm-within",
  cordon: "node",
  "disk add": "plan",
  enroll: "file, key-elsewhere, name, own-patch, secret",
  "images push": "name",
  "join-token": "expiry, force, output-file, to",
  kubeconfig: "emergency, force, lifetime, output-file, server, to",
  "luks recovery-system": "key-file",
  "luks unlock-system": "key",
  "peer add": "confirm-within, endpoint, keepalive, overlay",
  "peer endpoint": "confirm-within, overlay",
  "peer preshared-key": "confirm-within, overlay",
  "peer private-key": "confirm-within, overlay",
  "peer remove": "confirm-within, overlay",
  "pki revoke": "file, serial",
  reset: "confirm, no-backup",
  restart: "unit",
  restore: "allow-version-skew, key, kubernetes, powered-off, prefer, timeout, volume-data",
  rollback: "settle, via",
  uncordon: "node",
  upgrade: "allow-downgrade, allow-missing-images, change-variant, parallel, retry-failed, settle, status, via",
  "volume restore": "key, prefer, snapshot",
  "worker-config": "expiry, force, install-disk, label, output-file, to",
};

/** This flag opens real sockets, so no row can run it. cctl/netboot/netboot.test.ts tests it. */
export const FLAGS_TESTED_ELSEWHERE = ["cluster apply --netboot"];

const ALL = "n1 n2 n3";
const UPGRADE = { mainWrite: "POST /v1/upgrade/apply", plan: "0.3.0" };
const BUNDLE = "https://releases.example.net/corium.raucb";
const ROLLBACK = { mainWrite: "POST /v1/upgrade/rollback", plan: "0.3.0" };
const RESTORE = {
  plan: "every change",
  responses: { "POST /v1/restore": { lost: ["every change"], onto: "first-boot" } },
};
const RESET = {
  plan: "all pods",
  reply: "n1",
  responses: { "POST /v1/lifecycle/reset": { hostname: "n1", erased: ["all pods"], keepsClaim: true } },
};
const nextMinor = {
  from: { version: "0.2.0", digest: "old", k0sVersion: "v1.36.3+k0s.2" },
  to: { version: "0.3.0", digest: "new", k0sVersion: "v1.37.1+k0s.0" },
};
const tunnels = [{ action: "add", name: "wg1" }];
const taints = { name: "n1", changes: [{ kind: "taint", action: "set", text: "a:NoSchedule", needsController: true }] };

export const FLAG_ROWS: readonly ChangingCommand[] = [
  { line: "apply n1 --previous", plan: "time.servers" },
  { line: "apply n1 --secret registry=/password", plan: "send these secrets" },
  {
    line: "apply n1 -f /n1.yaml --tunnel --confirm-within 2m",
    plan: "time.servers",
    responses: {
      "n1 POST /v1/config dry-run": { tunnels },
      "n1 POST /v1/config": { confirmBy: "2099-01-01T00:00:00Z" },
    },
  },
  {
    line: "apply n1 -f /n1.yaml --controller n2",
    plan: "time.servers",
    mainWrite: "POST /v1/lifecycle/taints",
    responses: { "n1 POST /v1/config dry-run": { kubernetesNode: taints } },
  },
  { line: `apply ${ALL} -f /shared.yaml --prune shop`, plan: "time.servers" },
  ...CLUSTER_APPLY_ROWS,
  { line: `cluster sans ${ALL} --remove k8s.example.net`, plan: "time.servers" },
  { line: `cluster vrrp-peers ${ALL} --remove 192.0.2.9`, plan: "time.servers" },
  { line: "cordon n1 --undo" },
  {
    line: "disk add n1 -f /n1.yaml --wipe-own",
    plan: "erase disk B",
    responses: { "POST /v1/disks/add": { steps: [{ title: "erase disk B" }] } },
  },
  { line: `enroll n4 --fingerprint ${fingerprintOf("n4")} --code ABCD-EFGH --config /n4.yaml` },
  { line: "luks recovery n1 data --replace" },
  { line: "luks recovery-system n1 --replace-held", question: "the current key stops working" },
  {
    line: "luks unlock-system n1 --key-file /recovery.key --bind-tpm",
    plan: LOCKED_NODE.reason,
    responses: { "GET /v1/unlock": LOCKED_NODE },
  },
  { ...RESET, line: "reset n1 --clone" },
  { ...RESET, line: "reset n1 --destroy-cluster --keep-claim --wipe-disks --wipe-volumes" },
  { ...RESTORE, line: "restore n4 /backup.age --config /n1.yaml" },
  { ...RESTORE, line: "restore n4 /backup.age --rehearse" },
  { ...ROLLBACK, line: "rollback n1 --ignore-cluster" },
  { ...ROLLBACK, line: "rollback n1 --no-drain" },
  { ...UPGRADE, line: "upgrade n1 --ignore-cluster" },
  { ...UPGRADE, line: "upgrade n1 --kernel-args", mainWrite: "POST /v1/upgrade/kernel-args" },
  {
    ...UPGRADE,
    line: `upgrade ${ALL} ${BUNDLE} --kubernetes --no-backup`,
    responses: { "POST /v1/upgrade/stage": { plan: nextMinor }, "POST /v1/upgrade/apply": { plan: nextMinor } },
  },
  { ...UPGRADE, line: "upgrade n1 --no-drain" },
  { ...UPGRADE, line: `upgrade n1 ${BUNDLE} --stage-only`, mainWrite: "POST /v1/upgrade/stage" },
  {
    line: "volume restore n1 shop/data --empty",
    question: "without its data",
    responses: { "POST /v1/volume-restore": { items: [{ name: "shop/data", action: "empty" }] } },
  },
  {
    line: "volume restore n1 shop/data --stop-pods --no-backup",
    plan: "Deployment shop/web",
    responses: {
      "POST /v1/volume-restore": { items: [{ name: "shop/data", action: "overwrite", snapshot: {} }] },
      "POST /v1/pods/stop": { workloads: ["Deployment shop/web"] },
    },
  },
];
