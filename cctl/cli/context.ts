/** Defines the shape of a cctl command and the context that every command receives. */
import type { ApiServerProbe } from "../../lib/core/api-server-probe.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import type { Clock, Exec, Files, HttpClient, RandomAccessFileIo, RandomSource } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import type { OpenNodeConnection } from "../../lib/client/connection.ts";
import type { Colorizer } from "../output/printable.ts";
import type { CctlStore } from "../store/store.ts";

/** The hidden subcommand that shell completion scripts call to get candidates. */
export const COMPLETION_SUBCOMMAND = "__complete";

export type OutputFormat = "text" | "json" | "yaml";

export interface CctlContext {
  readonly io: CommandIo;
  readonly openConnection: OpenNodeConnection;
  readonly files: Files;
  readonly largeFiles: RandomAccessFileIo;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly probeApiServer: ApiServerProbe;
  readonly http: HttpClient;
  /** Runs Git, to find out whether it tracks a key. */
  readonly exec: Exec;
  readonly store: CctlStore;
  readonly output: OutputFormat;
  /** True with `--yes`, which answers confirmation prompts in advance. */
  readonly hasYesFlag: boolean;
  readonly paint: Colorizer;
  /** Reports something that does not affect the result, such as a certificate that expires soon. Repeats are dropped. */
  readonly notify: (message: string) => void;
  /** The waits that are under way. The heartbeat prints them when the command is silent (cctl/shell/heartbeat.ts). */
  readonly waits?: Set<DescribeWait>;
}

export type DescribeWait = () => Promise<string | undefined>;

/** The part of the context that the API client gets. It has no output streams, so the client cannot print. */
export interface ClientContext extends Pick<
  CctlContext,
  "openConnection" | "files" | "clock" | "random" | "store" | "output" | "notify"
> {
  readonly io: Pick<CommandIo, "signal">;
}

/** The exit codes of cctl. Scripts depend on them; see docs/guides/use-cctl.md. */
export const cctlExitCodes = {
  done: 0,
  failed: 1,
  usage: 2,
  unreachable: 3,
  notAuthorised: 4,
  notWished: 5,
  interrupted: 130,
} as const;

/** The description of a command that help and shell completion use. */
export interface CommandUsage {
  /** The words that name the command, such as `["pki", "init"]`. */
  readonly words: readonly string[];
  /** The operands as shown in help, such as `ADDR [ID]`. Brackets mark optional operands. */
  readonly operands: string;
  readonly summary: string;
  /** Lines that say when to use this command, and when another. */
  readonly advice?: readonly string[];
  /** A complete command line, shown at the end of the command's help. */
  readonly example?: string;
  readonly flags: readonly FlagSpec[];
  /** Returns completion candidates for the operands and flag values specific to this command. */
  readonly values?: (store: CctlStore | undefined) => CompletionValues | Promise<CompletionValues>;
}

/** Completion candidates, keyed by the value's placeholder in the help text. */
export type CompletionValues = Readonly<Record<string, readonly string[]>>;

/** A document as plain data, without defaults. */
export type DocumentData = Readonly<Record<string, unknown>>;

export interface CctlCommand extends CommandUsage {
  /** The command also runs without a store directory. It then fails only if it reads or writes the store. */
  readonly isStoreOptional?: true;
  /** The command may be silent for as long as it likes, as when it follows a log. It gets no heartbeat. */
  readonly isOpenEnded?: true;
  /**
   * The command changes the documents of the nodes that it is given, so it ends with the edits that their cluster file
   * needs. A command that only prepares such a change has a function that returns the document which must follow.
   */
  readonly editsDocument?: true | ((document: DocumentData, args: ParsedArguments) => DocumentData);
  readonly run: (context: CctlContext, args: ParsedArguments) => Promise<Result<number, AppError>>;
}

export const globalFlagSpecs: readonly FlagSpec[] = [
  { name: "dir", value: "DIR", help: "Use this store directory (default: $CORIUM_DIR, else ~/.corium)" },
  {
    name: "output",
    short: "o",
    value: "text|json|yaml",
    help: "Set the output format (json is the node's exact response)",
  },
  { name: "yes", short: "y", help: "Skip confirmation prompts" },
  { name: "help", short: "h", help: "Show this help" },
  { name: "version", help: "Show the client version" },
];

/** The flag of the commands that accept a cluster file in place of a list of nodes, also as their only operand. */
export const clusterFileFlag: FlagSpec = {
  name: "file",
  short: "f",
  value: "FILE",
  help: "Select the machines of this cluster file instead of listing nodes",
};

/** Returns the minimum and maximum number of operands that a command takes. */
export function operandCountRange(operands: string): { readonly min: number; readonly max: number } {
  const all = operands.split(" ").filter((word) => word !== "");
  const min = all.filter((word) => !word.startsWith("[")).length;
  return { min, max: all.some((word) => word.includes("…")) ? Number.POSITIVE_INFINITY : all.length };
}

export function exitStatusForError(error: AppError): number {
  switch (error.code) {
    case "usage":
      return cctlExitCodes.usage;
    case "unreachable":
      return cctlExitCodes.unreachable;
    case "not-authorised":
      return cctlExitCodes.notAuthorised;
    default:
      return cctlExitCodes.failed;
  }
}
