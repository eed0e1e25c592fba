type Prompt = (question: string) => Promise<string | undefined>;

/**
 * The I/O and environment that a command receives from its process. Only lib/host/process.ts reads argv and the
 * environment directly.
 */
export interface CommandIo {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  readonly readStdin: () => Promise<Uint8Array>;
  /** Prompts the user for one line. Absent if stdin or stderr is not a terminal. */
  readonly ask?: Prompt | undefined;
  /** Prompts like `ask`, but does not echo the input. */
  readonly askSecret?: Prompt | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly isTerminal: boolean;
  readonly columns: number;
  /** This signal is aborted by SIGTERM, by SIGINT, and by Ctrl-C at a prompt. */
  readonly signal: AbortSignal;
  /** The program name for usage and error messages. Defaults to `corium`. */
  readonly program?: string;
}

/** A command's entry point. It receives the arguments after the command name and returns the exit status. */
export type CliCommandHandler = (argv: readonly string[], io: CommandIo) => Promise<number>;

/** The abort reason that marks `signal` as aborted by SIGTERM. */
export const SIGTERM_ABORT_REASON = new DOMException("The operation was aborted.", "AbortError");

export const isAbortedByCtrlC = (signal: AbortSignal): boolean =>
  signal.aborted && signal.reason !== SIGTERM_ABORT_REASON;
