/** Every command that works with the store or a node, in the order of the help. */
import { type AppError, fail } from "../kit/app-error.ts";
import { type Result, ok } from "../kit/result.ts";
import { version } from "../kit/version.ts";
import { type Meaning, readCommandLine } from "./command-line.ts";
import { scripts } from "./completion.ts";
import { type CctlCommand, exitStatus } from "./context.ts";
import { offlineUsages } from "./offline.ts";
import { printable } from "./printable.ts";
import { accessCommands } from "./access.ts";
import { actingCommands } from "./acting.ts";
import { addonRemoveCommand } from "./addon-remove.ts";
import { printValue } from "./answers.ts";
import { caCommand } from "./ca.ts";
import { confirmCommands } from "./confirm.ts";
import { applyCommands } from "./apply.ts";
import { backupCommands } from "./backup.ts";
import { baselineCommand } from "./baseline.ts";
import { clientFor } from "./client.ts";
import { diskAddCommand } from "./disk-add.ts";
import { enrollCommand } from "./enroll.ts";
import { exportCommand } from "./export-node.ts";
import { nodeCommands } from "./nodes.ts";
import { handoverCommand } from "./handover.ts";
import { arrayStartCommand } from "./array-start.ts";
import { imagesCommands } from "./images.ts";
import { logCommands } from "./logs.ts";
import { operationsCommand } from "./operations.ts";
import { luksCommands } from "./luks.ts";
import { pkiCommands } from "./pki.ts";
import { readingCommands } from "./reading.ts";
import { movedCommand } from "./moved.ts";
import { resetCommand } from "./reset.ts";
import { overruleCommand } from "./overrule.ts";
import { restoreCommand } from "./restore.ts";
import { revokeCommand } from "./revocation/revoke.ts";
import { keyCommands } from "./several/keys.ts";
import { peerCommands } from "./several/overlay-peers.ts";
import { registryCommand } from "./several/registry-password.ts";
import { moveCommand } from "./move.ts";
import { replaceCommand } from "./several/replace.ts";
import { sharedCommands } from "./several/shared.ts";
import { skewOf } from "./skew.ts";
import { sshCommands } from "./ssh/commands.ts";
import { statusCommand } from "./status.ts";
import { supportCommand } from "./support.ts";
import { timeCommands } from "./time.ts";
import { trustCommand } from "./trust.ts";
import { uiCommand } from "./ui/command.ts";
import { upgradeCommands } from "./upgrade/commands.ts";

const versionCommand: CctlCommand = {
  words: ["version"],
  operands: "[ADDR]",
  summary: "of this program, and of a node with what that means",
  flags: [],
  async run(context, given) {
    const node = given.positionals[0];
    let theirs: string | undefined;
    if (node !== undefined) {
      const client = await clientFor(context, node);
      if (!client.ok) return client;
      const health = await client.value.get("/v1/health");
      if (!health.ok) return health;
      theirs = health.value.headers.get("corium-version");
    }
    const skew = skewOf(version, theirs);
    if (context.output !== "text") printValue(context, { version, node: theirs });
    else context.io.out(`cctl ${version}\n${theirs === undefined ? "" : `node ${printable(theirs)}\n`}`);
    return skew === undefined ? ok(exitStatus.done) : { ok: false, error: skew };
  },
};

const completionCommand: CctlCommand = {
  words: ["completion"],
  operands: "SHELL",
  summary: "for bash, zsh or fish: load its output",
  flags: [],
  values: () => ({ SHELL: [...scripts.keys()] }),
  async run(context, given) {
    const text = scripts.get(given.positionals[0] ?? "");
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
