type Ask = (question: string) => Promise<string | undefined>;

/** What an entry point may know of the process it runs in; lib/host/process.ts alone reads argv and the environment. */
export interface CommandIo {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  readonly readStdin: () => Promise<string>;
  /** Asks a person for one line; absent when nobody is there (stdin or stderr is no terminal). */
  readonly ask?: Ask | undefined;
  /** As `ask`, but what is typed is not shown. */
  readonly askSecret?: Ask | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly isTerminal: boolean;
  readonly columns: number;
  /** Aborted by SIGTERM and SIGINT, and by Ctrl-C at a question. */
  readonly signal: AbortSignal;
  /** What it was called as, for usage and errors; `corium` when absent. */
  readonly program?: string;
}

/** `argv` is what follows the command's name; the result is the exit status. */
export type Command = (argv: readonly string[], io: CommandIo) => Promise<number>;

/** The reason with which `signal` is aborted by SIGTERM. */
export const TERMINATED = new DOMException("The operation was aborted.", "AbortError");

export const isCtrlC = (signal: AbortSignal): boolean => signal.aborted && signal.reason !== TERMINATED;
