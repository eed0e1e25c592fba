/** Lists every command that uses the cctl store or a node, in the order shown in help. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import { type Result, ok } from "../lib/core/result.ts";
import { version } from "../lib/core/version.ts";
import { type Meaning, readCommandLine } from "./cli/command-line.ts";
import { scripts } from "./cli/completion.ts";
import { type CctlCommand, exitStatus } from "./cli/context.ts";
import { offlineUsages } from "./commands/offline.ts";
import { printable } from "./output/printable.ts";
import { accessCommands } from "./commands/access.ts";
import { actingCommands } from "./commands/acting.ts";
import { addonRemoveCommand } from "./commands/addon-remove.ts";
import { printValue } from "./client/answers.ts";
import { caCommand } from "./commands/ca.ts";
import { confirmCommands } from "./client/confirm.ts";
import { applyCommands } from "./commands/apply.ts";
import { backupCommands } from "./commands/backup.ts";
import { baselineCommand } from "./commands/baseline.ts";
import { clientFor } from "./client/client.ts";
import { diskAddCommand } from "./commands/disk-add.ts";
import { enrollCommand } from "./commands/enroll.ts";
import { exportCommand } from "./commands/export-node.ts";
import { nodeCommands } from "./commands/nodes.ts";
import { handoverCommand } from "./commands/handover.ts";
import { arrayStartCommand } from "./commands/array-start.ts";
import { imagesCommands } from "./commands/images.ts";
import { logCommands } from "./commands/logs.ts";
import { operationsCommand } from "./commands/operations.ts";
import { luksCommands } from "./commands/luks.ts";
import { pkiCommands } from "./commands/pki.ts";
import { readingCommands } from "./commands/reading.ts";
import { movedCommand } from "./commands/moved.ts";
import { resetCommand } from "./commands/reset.ts";
import { overruleCommand } from "./commands/overrule.ts";
import { restoreCommand } from "./commands/restore/command.ts";
import { revokeCommand } from "./commands/revocation/revoke.ts";
import { keyCommands } from "./cluster/keys.ts";
import { peerCommands } from "./cluster/overlay-peers.ts";
import { registryCommand } from "./cluster/registry-password.ts";
import { moveCommand } from "./commands/move.ts";
import { replaceCommand } from "./cluster/replace.ts";
import { sharedCommands } from "./cluster/shared.ts";
import { skewOf } from "./client/skew.ts";
import { sshCommands } from "./commands/ssh/commands.ts";
import { statusCommand } from "./commands/status.ts";
import { supportCommand } from "./commands/support.ts";
import { timeCommands } from "./commands/time.ts";
import { trustCommand } from "./commands/trust.ts";
import { uiCommand } from "./ui/command.ts";
import { upgradeCommands } from "./upgrade/commands.ts";

const versionCommand: CctlCommand = {
  words: ["version"],
  operands: "[ADDR]",
  summary: "of this program, and of a node with what that means",
  flags: [],
  async run(context, args) {
    const node = args.positionals[0];
    let nodeVersion: string | undefined;
    if (node !== undefined) {
      const client = await clientFor(context, node);
      if (!client.ok) return client;
      const health = await client.value.get("/v1/health");
      if (!health.ok) return health;
      nodeVersion = health.value.headers.get("corium-version");
    }
    const skew = skewOf(version, nodeVersion);
    if (context.output !== "text") printValue(context, { version, node: nodeVersion });
    else context.io.out(`cctl ${version}\n${nodeVersion === undefined ? "" : `node ${printable(nodeVersion)}\n`}`);
    return skew === undefined ? ok(exitStatus.done) : { ok: false, error: skew };
  },
};

const completionCommand: CctlCommand = {
  words: ["completion"],
  operands: "SHELL",
  summary: "for bash, zsh or fish: load its output",
  flags: [],
  values: () => ({ SHELL: [...scripts.keys()] }),
  async run(context, args) {
    const text = scripts.get(args.positionals[0] ?? "");
    if (text === undefined) return fail("usage", "completions are there for bash, zsh and fish");
    context.io.out(text);
    return ok(exitStatus.done);
  },
};

export const commands: readonly CctlCommand[] = [
  ...pkiCommands,
  revokeCommand,
  exportCommand,
  enrollCommand,
  trustCommand,
  ...nodeCommands,
  caCommand,
  ...applyCommands,
  baselineCommand,
  ...sharedCommands,
  registryCommand,
  ...keyCommands,
  ...peerCommands,
  replaceCommand,
  moveCommand,
  statusCommand,
  ...readingCommands,
  operationsCommand,
  ...logCommands,
  uiCommand,
  supportCommand,
  ...confirmCommands,
  ...actingCommands,
  ...upgradeCommands,
  ...imagesCommands,
  ...timeCommands,
  handoverCommand,
  addonRemoveCommand,
  ...accessCommands,
  ...sshCommands,
  ...backupCommands,
  movedCommand,
  resetCommand,
  restoreCommand,
  overruleCommand,
  diskAddCommand,
  arrayStartCommand,
  ...luksCommands,
  versionCommand,
  completionCommand,
];

export const interpret = (argv: readonly string[]): Result<Meaning<CctlCommand>, AppError> =>
  readCommandLine(argv, commands, offlineUsages);
