/** Simulates the parts of systemd 257's journalctl that `supervisor/logs/argv.ts` uses. */
import type { FakeProgram } from "./fake-host-model.ts";

export interface FakeJournalEntry {
  readonly message: string | readonly number[];
  /** The default is k0scontroller.service. Use `kernel` for kernel messages. */
  readonly unit?: string;
  readonly atMs?: number;
  readonly priority?: number;
}

export interface FakeJournal {
  readonly journalctl: FakeProgram;
  readonly write: (...lines: readonly FakeJournalEntry[]) => void;
  readonly reboot: () => void;
}

export function fakeJournal(): FakeJournal {
  const entries: (Required<FakeJournalEntry> & { readonly boot: number; readonly cursor: string })[] = [];
  let boot = 0;
  return {
    reboot: () => void (boot += 1),
    write(...lines) {
      for (const line of lines) {
        const number = entries.length.toString(16);
        const cursor = `s=${"0".repeat(32)};i=${number};b=${String(boot).repeat(32)};m=${number};t=1;x=1`;
        entries.push({ unit: "k0scontroller.service", atMs: 1_767_225_600_000, priority: 6, ...line, boot, cursor });
      }
    },
    journalctl({ argv, maxOutputBytes = Infinity }) {
      const values = (name: string) => argv.flatMap((arg) => (arg.startsWith(name) ? [arg.slice(name.length)] : []));
      const units = argv.includes("_TRANSPORT=kernel") ? ["kernel"] : values("--unit=");
      const [[offset], [cursor], [since = "0"], [count]] = [
        values("--boot="),
        values("--cursor="),
        values("--since=@"),
        values("--lines="),
      ];
      if (boot + Number(offset) < 0) {
        return { exitCode: 1, stderr: `No journal boot entry found for the specified boot (${offset}).\n` };
      }
      const ordered = argv.includes("--reverse") ? entries.toReversed() : entries;
      const stdout = ordered
        .slice(cursor === undefined ? 0 : ordered.findIndex((entry) => entry.cursor === cursor))
        .filter(
          ({ unit, atMs }) =>
            (units.length === 0 || units.some((one) => new Bun.Glob(one).match(unit))) && atMs >= Number(since) * 1000,
        )
        .filter((entry) => offset === undefined || entry.boot === boot + Number(offset))
        .slice(0, Number(count))
        .map((entry) => ({
          __CURSOR: entry.cursor,
          __REALTIME_TIMESTAMP: String(entry.atMs * 1000),
          ...(entry.unit === "kernel" ? { _TRANSPORT: "kernel" } : { _SYSTEMD_UNIT: entry.unit }),
          PRIORITY: String(entry.priority),
          MESSAGE: entry.message.length > 4096 && !argv.includes("--all") ? null : entry.message,
        }))
        .map((entry) => `${JSON.stringify(entry)}\n`)
        .join("");
      return { stdout: stdout.slice(0, maxOutputBytes), truncated: stdout.length > maxOutputBytes };
    },
  };
}
