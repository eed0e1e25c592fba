/**
 * Every cctl command is in one of these lists. A command that changes a node gets a row with a run that it accepts, and
 * each of its flags is in a row or in flag-table.ts.
 */
import { LOCKED_NODE, fingerprintOf, hostOf, overlayKeyOf } from "./fixtures.ts";
import type { Scene } from "./run-command.ts";

export const split = (names: string): readonly string[] => names.split(/,\s*/);

export const READING_COMMANDS = split(`access kubeconfig list, access ssh list, audit, backup check, backup list,
  cluster hub-peers, completion, diff, disk list, disk usage, events, health, images check, images list, logs, nodes,
  operations, pki show, services, status, time, version, volume list, volume snapshots`);

/** These write only files on the operator's machine. The changes made through `ui` are tested in cctl/ui/. */
export const LOCAL_COMMANDS = split(`backup fetch, backup key, cluster init, cluster render, forget, iso customize,
  pki export, pki init, pki issue, rename, support, trust, ui`);

export interface ChangingCommand extends Pick<Scene, "responses" | "files" | "nodes" | "reply" | "mainWrite"> {
  readonly line: string;
  /** A part of the plan, which must come before the question. */
  readonly plan?: string;
  /** A part of the question, if that says all there is to say. A row with neither must not ask. */
  readonly question?: string;
  /** The request that gets the plan, if the route has no dry run. */
  readonly plansWith?: string;
  /** True if the command states several waits, which follow each other. */
  readonly waitsInTurn?: true;
  /** Variations that a real run would refuse, although the node returns a plan. */
  readonly refusals?: readonly Partial<Pick<ChangingCommand, "line" | "responses">>[];
}

const ALL = "n1 n2 n3";
const steps = [{ title: "erase disk B" }];
const removed = [{ name: "/srv/cache" }];
const pending = { "GET /v1/operations": { operations: [{ id: "op1", phase: "awaiting-confirmation" }] } };
const members = ["n1", "n2", "n3"].map((name) => ({ name, address: hostOf(name), isSelf: name === "n1" }));

export const CHANGING_COMMANDS: readonly ChangingCommand[] = [
  {
    line: "access kubeconfig revoke n1 --user bob",
    plan: "bob",
    responses: { "GET /v1/kubeconfigs": { grants: [{ user: "bob" }] } },
  },
  { line: `access ssh add ${ALL} -f /eve.pub`, plan: "eve" },
  { line: `access ssh revoke ${ALL} -f /bob.pub`, plan: "bob" },
  {
    line: "addon remove n1 shop",
    plan: "shop/data",
    responses: { "POST /v1/addons/shop/remove": { volumes: ["shop/data"] } },
    refusals: [{ line: "addon remove n1 shop --plan outdated" }],
  },
  { line: "apply n1 -f /n1.yaml", plan: "time.servers" },
  { line: `apply ${ALL} -f /shared.yaml`, plan: "time.servers" },
  {
    line: "apply n4 -f /n4.yaml",
    plan: "n4",
    refusals: [{ responses: { "POST /v1/config dry-run": { status: "planned", firstBoot: { problems: [{}] } } } }],
  },
  {
    line: "array start n1 data",
    plan: "may lose data",
    responses: { "GET /v1/arrays/stopped": { arrays: [{ name: "data", explanation: ["may lose data"] }] } },
    refusals: [{ responses: { "GET /v1/arrays/stopped": { arrays: [{ name: "data", start: "impossible" }] } } }],
  },
  { line: "backup n1 -f /new.age" },
  { line: "backup run n1" },
  { line: "baseline adopt n1 -f /n1.yaml" },
  {
    line: "bootloader update n1",
    plan: "PCR 7",
    plansWith: "POST /v1/bootloader/update",
    responses: { "POST /v1/bootloader/update": { state: "waiting" } },
  },
  { line: "cancel n1", question: "Roll back operation op1", responses: pending },
  { line: "cluster apply -f /cluster.yaml", plan: "time.servers" },
  { line: "cluster defrag -f /cluster.yaml", plan: "n3" },
  { line: "cluster move n1 --address 192.0.2.9", plan: "time.servers" },
  {
    line: "cluster recover n1 --powered-off n2,n3 --backup-file /old.age",
    plan: "the last writes may be missing",
    nodes: ["n1"],
    responses: { "GET /v1/restore/quorum": { members } },
    refusals: [{ line: "cluster recover n1 --powered-off n2" }],
  },
  { line: `cluster registry-password ${ALL} --registry r.example.net -f /password`, plan: "time.servers" },
  {
    line: "cluster replace w1 n4 -f /n4.yaml --via n1",
    plan: "w1",
    responses: { "POST /v1/lifecycle/remove-node": { hasNode: true } },
  },
  { line: `cluster sans ${ALL} --add k8s.example.net`, plan: "time.servers" },
  { line: "cluster shutdown -f /cluster.yaml", plan: "n3" },
  { line: `cluster vrrp-password ${ALL} -f /password`, plan: "time.servers" },
  { line: `cluster vrrp-peers ${ALL} --add 192.0.2.9`, plan: "time.servers" },
  { line: "confirm n1", responses: pending },
  { line: "cordon n1" },
  {
    line: "disk add n1 -f /n1.yaml",
    plan: "erase disk B",
    responses: { "POST /v1/disks/add": { steps } },
    refusals: [{ line: "disk add n1 -f /n1.yaml --plan outdated" }],
  },
  {
    line: "disk delete n1 /srv/cache",
    plan: "would remove /srv/cache",
    responses: { "POST /v1/space/delete": { removed } },
  },
  { line: "disk free n1", plan: "would remove /srv/cache", responses: { "POST /v1/space/free": { removed } } },
  { line: "disk release-reserve n1" },
  {
    line: "disk replace n1 data --old A --new B --wipe",
    plan: "erase disk B",
    responses: { "POST /v1/disks/replace": { steps } },
  },
  { line: "drain n1 --node n2", question: "Drain n2" },
  {
    line: `enroll n4 --fingerprint ${fingerprintOf("n4")} --code ABCD-EFGH --wipe-own`,
    question: "will be erased",
    reply: "wipe-own",
  },
  { line: `handover ${ALL}`, plan: "cilium" },
  { line: "images push n1 /apps.tar", responses: { "GET /v1/images": { architecture: "amd64" } } },
  { line: "images remove n1 apps", question: "Remove the image bundle apps" },
  { line: "join-token n1 --role worker" },
  { line: "kubeconfig n1 --user bob --role view" },
  { line: "luks recovery n1 data" },
  { line: "luks recovery-system n1", question: "the current key stops working" },
  { line: "luks unlock n1 data" },
  {
    line: "luks unlock-system n1 --key-file /recovery.key",
    plan: LOCKED_NODE.reason,
    responses: { "GET /v1/unlock": LOCKED_NODE },
  },
  { line: "nodes confirm-hardware n1", question: "as the original node" },
  { line: `peer add ${ALL} --key ${overlayKeyOf("n8")} --allowed-ip 10.9.0.8/32`, plan: "time.servers" },
  { line: `peer endpoint n1 n2 --key ${overlayKeyOf("n3")} --endpoint 192.0.2.9:51820`, plan: "time.servers" },
  { line: "peer preshared-key n1 n2 -f /overlay.key", plan: "time.servers" },
  { line: `peer private-key ${ALL} -f /overlay.key`, plan: "time.servers" },
  { line: `peer remove n1 n2 --key ${overlayKeyOf("n3")}`, plan: "time.servers" },
  { line: "pki renew-kubelet -f /cluster.yaml", responses: { "POST /v1/kubelet/certificate": { status: "planned" } } },
  { line: "pki revoke bob", plan: "bob" },
  { line: `pki rotate-ca ${ALL} --to /new-ca`, question: "n3" },
  { line: "reboot n1", question: "Reboot n1" },
  { line: "remove-unfinished-member n1" },
  {
    line: "reset n1",
    plan: "all pods",
    reply: "n1",
    responses: { "POST /v1/lifecycle/reset": { hostname: "n1", erased: ["all pods"] } },
    refusals: [{ line: "reset n1 --keep-claim" }, { line: "reset n1 --confirm n2" }],
  },
  {
    line: "restart n1 k0scontroller",
    question: "Restart k0scontroller",
    responses: { "GET /v1/services": { services: [{ unit: "k0scontroller.service", isRestartable: true }] } },
  },
  {
    line: "restore n1 /backup.age",
    plan: "every change",
    responses: { "POST /v1/restore": { lost: ["every change"] } },
    refusals: [{ responses: { "POST /v1/restore": { former: [{ isAnswering: true }] } } }],
  },
  { line: "retry n1 op0 --wipe-own", question: "erasing what the node created" },
  { line: "rollback n1", mainWrite: "POST /v1/upgrade/rollback", plan: "0.3.0" },
  { line: "shutdown n1 --wait", question: "Shut down n1" },
  { line: "time set n1", question: "Set the clock" },
  { line: "uncordon n1" },
  { line: "unfence n1", question: "two copies of the cluster" },
  { line: "upgrade -f /cluster.yaml", mainWrite: "POST /v1/upgrade/apply", plan: "0.3.0" },
  { line: "volume backup n1" },
  {
    line: "volume restore n1 shop/data",
    plan: "shop/data",
    responses: {
      "POST /v1/volume-restore": { items: [{ name: "shop/data", action: "overwrite", snapshot: {} }] },
      "GET /v1/volume-backup": { schedule: "daily", makesSafetyCopies: true },
    },
    refusals: [{ responses: { "GET /v1/volume-backup": { schedule: undefined } } }],
  },
  { line: "worker-config n1 --name w1" },
];
