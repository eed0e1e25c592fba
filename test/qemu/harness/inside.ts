/** Inspects a node from inside through the test image's root shell: its persistent state, and when that was written. */
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";
import { getDefaultVmTraits } from "../../../sandbox/qemu/traits.ts";

/**
 * Lists every file and directory that an apply could touch, with type, mode, size and timestamps. A file that was
 * replaced by an identical one also shows, through its own and its directory's timestamps.
 */
export const listManagedFileStats = (shell: GuestShell): Promise<string> =>
  shell.must(
    `for each in /etc/hostname /etc/hosts /etc/corium /etc/k0s /etc/systemd /etc/mdadm /var/lib/k0s/manifests \\
       /var/lib/corium/etc /var/lib/corium/undo; do
       [ -e $each ] && find $each -printf '%p %y %m %s %T@ %C@\\n'
     done | sort`,
  );

/** Lists the path and SHA-256 of each persistent file under /etc, and of its copy on the state partition. */
export const listManagedFileHashes = (shell: GuestShell): Promise<string> =>
  shell.must(
    `find /etc/corium /etc/k0s /etc/systemd/system /etc/mdadm/mdadm.conf.d /var/lib/corium/etc -type f \\
       -not -path '*/sim-faults/*' -exec sha256sum {} + | sort -k 2`,
  );

export interface UnitRunState {
  readonly activeState: string;
  readonly mainPid: number;
  /** The start time in microseconds since boot. It changes only when the unit restarts. */
  readonly startedAtUs: number;
  readonly restarts: number;
}

export async function readUnitRunState(shell: GuestShell, unit: string): Promise<UnitRunState> {
  const text = await shell.must(
    `systemctl show ${unit} -p ActiveState -p MainPID -p NRestarts -p ExecMainStartTimestampMonotonic`,
  );
  const values = new Map(text.split("\n").map((line) => [line.split("=")[0], line.slice(line.indexOf("=") + 1)]));
  return {
    activeState: values.get("ActiveState") ?? "",
    mainPid: Number(values.get("MainPID")),
    startedAtUs: Number(values.get("ExecMainStartTimestampMonotonic")),
    restarts: Number(values.get("NRestarts")),
  };
}

export interface NodeDatabaseRows {
  readonly documents: readonly { readonly id: number; readonly sha256: string; readonly origin: string }[];
  readonly baseline: { readonly document_id: number; readonly input_hash: string; readonly at_ms: number } | null;
  readonly journal: readonly { readonly step_id: string; readonly is_closed: number }[];
  readonly owned: readonly { readonly kind: string; readonly name: string; readonly uuid: string }[];
  /** The number of operation rows in the append-only `entries` table. */
  readonly operationEntries: number;
}

const QUERY = `
import { Database } from "bun:sqlite";
const db = new Database("/var/lib/corium/corium.db", { readonly: true });
console.log(JSON.stringify({
  documents: db.query("SELECT id, sha256, origin FROM documents ORDER BY id").all(),
  baseline: db.query("SELECT document_id, input_hash, at_ms FROM baseline").get(),
  journal: db.query("SELECT step_id, closed_at_ms IS NOT NULL AS is_closed FROM journal ORDER BY step_id").all(),
  owned: db.query("SELECT kind, name, uuid FROM owned ORDER BY kind, name").all(),
  operationEntries: db.query("SELECT count(*) AS n FROM entries WHERE stream = 'operation'").get().n,
}));
`;

/** Reads rows from the node's database. The query runs as a script, because the corium binary is also a Bun runtime. */
export async function readNodeDatabaseRows(shell: GuestShell): Promise<NodeDatabaseRows> {
  const text = await shell.must(
    `cat >/run/.query.js <<'END'
${QUERY}
END
BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file /run/.query.js`,
  );
  return JSON.parse(text) as NodeDatabaseRows;
}

const SYNCHRONIZED_FLAG = "/run/systemd/timesync/synchronized";

/**
 * Marks the clock as synchronized, as if an NTP server had responded (systemd-timesyncd(8)). Most test VMs have no NTP
 * server, so each first boot would otherwise wait two minutes before it changes anything. If the file's VMs have one,
 * this waits for its response instead.
 */
export const markClockSynchronized = (shell: GuestShell): Promise<string> =>
  shell.must(
    getDefaultVmTraits().hasNtpPool === true
      ? `until [ -e ${SYNCHRONIZED_FLAG} ]; do sleep 1; done`
      : `until systemctl is-active -q systemd-timesyncd; do sleep 0.2; done; touch ${SYNCHRONIZED_FLAG}`,
    300_000,
  );

/** Turns on a fault in the simulator (k0s-sim/simulator.ts). The fault is not persistent, so a reboot turns it off. */
export const enableSimulatorFault = (shell: GuestShell, fault: string, content = ""): Promise<string> =>
  shell.must(`mkdir -p /etc/k0s/sim-faults && printf %s '${content}' >/etc/k0s/sim-faults/${fault}`);
