/** Explains how a `single` node in service becomes a controller that workers can join, without losing its data. */
import type { Document } from "../../../config/document.ts";
import { diffFields } from "../../../diff/fields.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { shellQuote } from "../../../lib/core/shell-quote.ts";
import { type ApplyRequest, type RenderedMachine, isController, planProblem } from "../model.ts";

/** A restore would also make any other immutable change in the file, and some of those lose data. */
const CONVERTIBLE_FIELDS = /^(?:role|cluster\.endpoint|storage\.type|ha\..*)$/;

const changesOnlyRole = (running: Document, proposal: Document): boolean =>
  diffFields(running, proposal).changes.every(
    (change) => change.class !== "immutable" || CONVERTIBLE_FIELDS.test(change.path),
  );

/** Returns undefined unless the file turns this `single` node into a controller+worker. */
export function explainLeavingSingle(
  one: RenderedMachine,
  machines: readonly RenderedMachine[],
  request: ApplyRequest,
): Finding | undefined {
  const { current, document, machine } = one;
  const running = current?.document;
  if (running?.role !== "single" || document.role !== "controller+worker") return undefined;
  if (!changesOnlyRole(running, document)) return undefined;
  const message = "its role is single, and changes to controller+worker only through a restore";
  const datastore = running.storage.type;
  if (document.ha.enabled || machines.filter(isController).length > 1) {
    const more =
      datastore === "etcd"
        ? "add the others afterwards, with --grow"
        : "SQLite allows no second one, and k0s cannot convert it, so several controllers need a new cluster";
    return planProblem("immutable", message, `keep ${machine.name} as the only controller, without ha`, more);
  }
  if (document.storage.type !== datastore) {
    const edit = `add \`storage: { type: ${datastore} }\` to the block controllers, then run: ${request.command}`;
    return planProblem("immutable", `${message}, which keeps its ${datastore} datastore`, edit);
  }
  return {
    ...planProblem("immutable", message, "run these commands one at a time, and let the node reboot after its reset"),
    details: [
      ...describeVolumes(one),
      ...warnIfBackupWouldFail(one),
      ...listCommands(one, request).map((command) => `  ${command}`),
    ],
  };
}

export const warnIfBackupWouldFail = ({
  status,
  client,
}: Pick<RenderedMachine, "status" | "client">): readonly string[] =>
  status.kubernetes?.active === false
    ? [
        `k0s is not running, and a backup needs it: see \`cctl status ${client.name}\`, and reset nothing without a backup`,
      ]
    : [];

const describeVolumes = ({ status }: RenderedMachine): readonly string[] => [
  "the cluster keeps its objects, but is down from the reset until the restore has finished",
  status.encryption === undefined
    ? "volumes keep their data, unless they are under /var/lib/k0s on the system disk"
    : "the reset ERASES all volumes on the encrypted system disk, so copy them elsewhere first; data disks are kept",
];

function listCommands(
  { machine, client, status }: RenderedMachine,
  { command, file }: ApplyRequest,
): readonly string[] {
  const [node, backup] = [client.name, `${machine.name}-single.tar.age`];
  const reset = `cctl reset ${node} --destroy-cluster`;
  return [
    `cctl cluster render -f ${shellQuote(file)} --out documents`,
    // Back up the volumes first, because a restore ignores the safety copies that the reset makes.
    ...(status.volumeBackup?.schedule === undefined ? [] : [`cctl volume backup ${node}`]),
    `cctl backup ${node} --file ${backup}`,
    // An encrypted node loses its claim together with its keys.
    ...(status.encryption === undefined ? [`${reset} --keep-claim`] : [reset, `cctl enroll ${node}`]),
    `cctl restore ${node} ${backup} --config documents/${machine.name}.yaml`,
    command,
  ];
}
