/** The operator's client. Runs on the operator's machine, never on a node: it holds the CA key. */
import { type AppError, appError, fail, formatError } from "../kit/app-error.ts";
import { type Command, type CommandIo, isCtrlC } from "../kit/command.ts";
import type { Clock, Files, LargeFiles, Random } from "../kit/ports.ts";
import { type Result, ok } from "../kit/result.ts";
import { version } from "../kit/version.ts";
import { realClock } from "../host/clock.ts";
import { realFiles } from "../host/files.ts";
import { realLargeFiles } from "../host/large-files.ts";
import { realRandom } from "../host/random.ts";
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
import { type Meaning, readCommandLine } from "./command-line.ts";
import { COMPLETE, complete, dirIn, scripts } from "./completion.ts";
import { type CctlCommand, type Usage, exitStatus, statusOf } from "./context.ts";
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
import { coloured, plain, printable } from "./printable.ts";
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
import { eachOnce } from "./pins.ts";
import { sshCommands } from "./ssh/commands.ts";
import { openStore } from "./store.ts";
import { statusCommand } from "./status.ts";
import { supportCommand } from "./support.ts";
import { timeCommands } from "./time.ts";
import { trustCommand } from "./trust.ts";
import { uiCommand } from "./ui/command.ts";
import { upgradeCommands } from "./upgrade/commands.ts";

/** The node's own code, under the same names; offline. */
const offline: Readonly<Record<string, () => Promise<Command>>> = {
  validate: async () => (await import("../supervisor/offline/offline.main.ts")).validateCommand,
  render: async () => (await import("../supervisor/offline/render.main.ts")).renderCommand,
  schema: async () => (await import("../supervisor/offline/offline.main.ts")).schemaCommand,
  explain: async () => (await import("../supervisor/offline/offline.main.ts")).explainCommand,
};

const offlineUsages: readonly Usage[] = [
  { words: ["validate"], operands: "FILE…", summary: "check documents offline, with the node's own code", flags: [] },
  {
    words: ["render"],
    operands: "FILE",
    summary: "print every file that a document makes of a node, offline",
    flags: [],
  },
  { words: ["schema"], operands: "", summary: "the JSON Schema of the document, for editors", flags: [] },
  { words: ["explain"], operands: "FIELD", summary: "what a field of the document is", flags: [] },
];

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

export interface Machine {
  readonly files: Files;
  readonly largeFiles: LargeFiles;
  readonly clock: Clock;
  readonly random: Random;
}

export const cctl: Command = (argv, io) =>
  run(argv, io, {
    files: realFiles({ takesPipes: true }),
    largeFiles: realLargeFiles,
    clock: realClock,
    random: realRandom,
  });

/** The whole client on the given machine; stories run it on a machine in memory. */
export async function run(argv: readonly string[], io: CommandIo, machine: Machine): Promise<number> {
  if (argv[0] === COMPLETE) return completeLine(argv.slice(1), io, machine);
  const status = await runCommand(argv, io, machine);
  return isCtrlC(io.signal) ? exitStatus.interrupted : status;
}

async function runCommand(argv: readonly string[], io: CommandIo, machine: Machine): Promise<number> {
  const word = argv.findIndex((text) => Object.hasOwn(offline, text));
  const isHelp = word === 1 && argv[0] === "help";
  if (isHelp || (word !== -1 && argv.slice(0, word).every((text) => text.startsWith("-") || isValue(argv, text)))) {
    const load = offline[argv[word] ?? ""];
    const rest = isHelp ? ["--help"] : argv.toSpliced(word, 1);
    if (load !== undefined) return (await load())(rest, { ...io, program: "cctl" });
  }
  const read = interpret(argv);
  if (!read.ok) return complain(io, read.error);
  if ("help" in read.value) {
    const { help, isAsked } = read.value;
    (isAsked ? io.out : io.err)(help);
    return isAsked ? exitStatus.done : exitStatus.usage;
  }
  const { command, given, output } = read.value;
  const { flags } = given;
  const dir = storeDir(flags.get("dir"), io);
  if (dir === undefined || dir === "") return complain(io, appError("usage", "there is no $HOME: give --dir FOLDER"));
  const hasColour = io.isTerminal && (io.env["NO_COLOR"] ?? "") === "";
  const result = await command.run(
    {
      io,
      ...machine,
      largeFiles: untilStopped(machine.largeFiles, io.signal),
      store: openStore(machine.files, dir),
      output,
      isAgreed: flags.has("yes"),
      paint: hasColour ? coloured : plain,
    },
    given,
  );
  return result.ok ? result.value : complain(io, result.error);
}

/** Hashing a bundle takes long enough for somebody to think again. */
const untilStopped = (files: LargeFiles, signal: AbortSignal): LargeFiles => ({
  ...files,
  readAt: async (...read) => (signal.aborted ? fail("interrupted", "interrupted") : files.readAt(...read)),
});

const isValue = (argv: readonly string[], text: string): boolean => {
  const before = argv[argv.indexOf(text) - 1];
  return before === "--output" || before === "-o" || before === "--dir";
};

/** A shell leaves the tilde of `--dir=~/x` as it is. */
function storeDir(given: string | undefined, { env }: CommandIo): string | undefined {
  const home = env["HOME"];
  const dir = given ?? env["CORIUM_DIR"];
  if (home === undefined) return dir;
  return dir === undefined ? `${home}/.corium` : dir.replace(/^~(?=\/|$)/, () => home);
}

async function completeLine(typed: readonly string[], io: CommandIo, { files }: Machine): Promise<number> {
  const dir = storeDir(dirIn(typed), io);
  const known = dir === undefined ? undefined : await openStore(files, dir).nodes();
  io.out(complete(typed, [...commands, ...offlineUsages], known?.ok === true ? eachOnce(known.value) : []));
  return exitStatus.done;
}

export const interpret = (argv: readonly string[]): Result<Meaning<CctlCommand>, AppError> =>
  readCommandLine(argv, commands, offlineUsages);

/** What a node said may be in it, so it is made printable here, once for all. */
function complain(io: CommandIo, error: AppError): number {
  io.err(`cctl: ${printable(formatError(error), "line-feeds")}\n`);
  return statusOf(error);
}
