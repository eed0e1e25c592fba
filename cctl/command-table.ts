/** Lists every command that uses the cctl store or a node, in the order shown in help. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import { type Result, ok } from "../lib/core/result.ts";
import { version } from "../lib/core/version.ts";
import { type ParsedCommandLine, parseCommandLine } from "./cli/command-line.ts";
import { completionScripts } from "./cli/completion.ts";
import { type CctlCommand, cctlExitCodes } from "./cli/context.ts";
import { offlineCommandUsages } from "./commands/offline.ts";
import { escapeControlChars } from "./output/printable.ts";
import { clusterCredentialCommands } from "./commands/access.ts";
import { nodeActionCommands } from "./commands/node-actions.ts";
import { addonRemoveCommand } from "./commands/addon-remove.ts";
import { printJsonOrYaml } from "./shell/print-response.ts";
import { caRotateCommand } from "./commands/ca.ts";
import { confirmAndCancelCommands } from "./actions/confirm.ts";
import { applyCommands } from "./commands/apply.ts";
import { backupCommands } from "./commands/backup.ts";
import { volumeBackupCommands } from "./commands/volume-backup.ts";
import { baselineAdoptCommand } from "./commands/baseline.ts";
import { bootloaderUpdateCommand } from "./commands/bootloader.ts";
import { withClusterFileReminder } from "./actions/cluster-file-reminder.ts";
import { createNodeClient } from "./client/client.ts";
import { clusterInitCommand } from "./commands/cluster-init.ts";
import { clusterHubPeersCommand } from "./commands/cluster-hub-peers.ts";
import { clusterRenderCommand } from "./commands/cluster-write-documents.ts";
import { diskAddCommand } from "./commands/disk-add.ts";
import { diskSpaceCommands } from "./commands/disk-space.ts";
import { recoveryKeyCommand } from "./commands/encryption/recovery-key.ts";
import { unlockCommand } from "./commands/encryption/unlock.ts";
import { enrollCommand } from "./commands/enroll.ts";
import { pkiExportCommand } from "./commands/export-node.ts";
import { knownNodeCommands } from "./commands/nodes.ts";
import { cniHandoverCommand } from "./commands/handover.ts";
import { arrayStartCommand } from "./commands/array-start.ts";
import { imagesCommands } from "./commands/images.ts";
import { isoCustomizeCommand } from "./media/iso-command.ts";
import { logCommands } from "./commands/logs.ts";
import { operationsCommand } from "./commands/operations.ts";
import { luksCommands } from "./commands/luks.ts";
import { pkiCommands } from "./commands/pki.ts";
import { inspectionCommands } from "./commands/inspect.ts";
import { confirmHardwareMoveCommand } from "./commands/confirm-move.ts";
import { renewKubeletCommand } from "./commands/renew-kubelet.ts";
import { resetCommand } from "./commands/reset.ts";
import { unfenceCommand } from "./commands/unfence.ts";
import { restoreCommand } from "./commands/restore/command.ts";
import { volumeRestoreCommands } from "./commands/restore/volume.ts";
import { pkiRevokeCommand } from "./commands/revocation/revoke.ts";
import { clusterRecoverCommand } from "./commands/restore/recover.ts";
import { overlayKeyCommands } from "./cluster/keys.ts";
import { overlayPeerCommands } from "./cluster/overlay-peers.ts";
import { registryPasswordCommand } from "./cluster/registry-password.ts";
import { clusterApplyCommand } from "./cluster-apply/command.ts";
import { clusterDefragCommand } from "./cluster/defrag/command.ts";
import { clusterMoveCommand } from "./commands/move.ts";
import { clusterReplaceCommand } from "./cluster/replace.ts";
import { clusterShutdownCommand } from "./cluster/shutdown/command.ts";
import { controllerSettingCommands } from "./cluster/controller-settings.ts";
import { findVersionSkewError } from "./client/skew.ts";
import { sshAccessCommands } from "./commands/ssh/commands.ts";
import { statusCommand } from "./commands/status.ts";
import { supportCommand } from "./commands/support.ts";
import { timeCommands } from "./commands/time.ts";
import { trustCommand } from "./commands/trust.ts";
import { uiCommand } from "./ui/command.ts";
import { upgradeCommands } from "./upgrade/commands.ts";

const versionCommand: CctlCommand = {
  words: ["version"],
  operands: "[ADDR]",
  summary: "Show the client version, and check a node's version for compatibility",
  example: "cctl version node1",
  flags: [],
  isStoreOptional: true,
  async run(context, args) {
    const node = args.positionals[0];
    let nodeVersion: string | undefined;
    if (node !== undefined) {
      const client = await createNodeClient(context, node);
      if (!client.ok) return client;
      const health = await client.value.get("/v1/health");
      if (!health.ok) return health;
      nodeVersion = health.value.headers.get("corium-version");
    }
    const skew = findVersionSkewError(version, nodeVersion);
    if (context.output !== "text") printJsonOrYaml(context, { version, node: nodeVersion });
    else
      context.io.out(
        `cctl ${version}\n${nodeVersion === undefined ? "" : `node ${escapeControlChars(nodeVersion)}\n`}`,
      );
    return skew === undefined ? ok(cctlExitCodes.done) : { ok: false, error: skew };
  },
};

const completionCommand: CctlCommand = {
  words: ["completion"],
  operands: "SHELL",
  summary: "Print the completion script for bash, zsh or fish",
  example: "cctl completion bash",
  flags: [],
  isStoreOptional: true,
  values: () => ({ SHELL: [...completionScripts.keys()] }),
  async run(context, args) {
    const text = completionScripts.get(args.positionals[0] ?? "");
    if (text === undefined) return fail("usage", "unsupported shell: expected bash, zsh or fish");
    context.io.out(text);
    return ok(cctlExitCodes.done);
  },
};

const commands: readonly CctlCommand[] = [
  ...pkiCommands,
  pkiRevokeCommand,
  pkiExportCommand,
  renewKubeletCommand,
  isoCustomizeCommand,
  enrollCommand,
  trustCommand,
  ...knownNodeCommands,
  caRotateCommand,
  ...applyCommands,
  baselineAdoptCommand,
  clusterInitCommand,
  clusterRenderCommand,
  clusterApplyCommand,
  clusterHubPeersCommand,
  ...controllerSettingCommands,
  registryPasswordCommand,
  ...overlayKeyCommands,
  ...overlayPeerCommands,
  clusterReplaceCommand,
  clusterRecoverCommand,
  clusterMoveCommand,
  clusterShutdownCommand,
  clusterDefragCommand,
  statusCommand,
  ...inspectionCommands,
  operationsCommand,
  ...logCommands,
  uiCommand,
  supportCommand,
  ...confirmAndCancelCommands,
  ...nodeActionCommands,
  ...upgradeCommands,
  bootloaderUpdateCommand,
  ...imagesCommands,
  ...timeCommands,
  cniHandoverCommand,
  addonRemoveCommand,
  ...clusterCredentialCommands,
  ...sshAccessCommands,
  ...volumeBackupCommands,
  ...backupCommands,
  confirmHardwareMoveCommand,
  resetCommand,
  restoreCommand,
  ...volumeRestoreCommands,
  unfenceCommand,
  diskAddCommand,
  ...diskSpaceCommands,
  arrayStartCommand,
  ...luksCommands,
  recoveryKeyCommand,
  unlockCommand,
  versionCommand,
  completionCommand,
];

export const cctlCommands = commands.map((command) =>
  command.editsDocument ? withClusterFileReminder(command) : command,
);

export const parseCctlCommandLine = (argv: readonly string[]): Result<ParsedCommandLine<CctlCommand>, AppError> =>
  parseCommandLine(argv, cctlCommands, offlineCommandUsages);
