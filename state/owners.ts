import { readFileSync } from "node:fs";

/** Identifies the process that runs an operation, in a way that cannot be confused with a later process or boot. */
export interface ProcessIdentityTracker {
  readonly self: string;
  isAlive(owner: string): boolean;
}

/** Returns the kernel's ID for the current boot. */
export function readBootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
}

/** Identifies a process by boot ID, PID and start time (field 22 of proc_pid_stat(5)), because PIDs are reused. */
export function createProcessIdentityTracker(bootId: string): ProcessIdentityTracker {
  const ownerIdOf = (pid: number): string | undefined => {
    const started = startTimeOf(pid);
    return started === undefined ? undefined : `${bootId} ${pid} ${started}`;
  };
  return {
    self: ownerIdOf(process.pid) ?? `${bootId} ${process.pid} 0`,
    isAlive: (owner) => {
      const pid = Number(owner.split(" ")[1]);
      return Number.isInteger(pid) && ownerIdOf(pid) === owner;
    },
  };
}

function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The command name is in parentheses and may itself contain spaces and parentheses.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const state = fields[0];
    return state === "Z" || state === "X" ? undefined : fields[19];
  } catch {
    return undefined;
  }
}
