/** Handles Ctrl-C in `./dev up`. The VM and the containers are detached, so the signal does not reach them. */
import { areDevContainersRunning } from "./containers.ts";
import { destroyDevVm, findRunningDevVm } from "./machine.ts";
import { printDevUpProgress } from "./progress.ts";

const STOP_HINT = "`sudo ./dev up --stop` stops and deletes";
const EXIT_STATUSES = { SIGINT: 130, SIGTERM: 143 } as const;

/** Deletes a VM that is not in service yet, because no later run can finish it. Returns what happened. */
function stopUnfinishedVm(isOwnVm: boolean): string {
  if (areDevContainersRunning()) return `the containers are still running; ${STOP_HINT} them`;
  const machine = findRunningDevVm();
  if (machine === undefined) return "nothing is running";
  if (!isOwnVm || machine.installedFrom !== undefined)
    return `the VM is still running as process ${machine.pid}; ${STOP_HINT} it`;
  destroyDevVm();
  return "the unfinished VM was stopped and deleted";
}

/** Call this before starting any node. */
export function handleInterrupts(): void {
  const isOwnVm = findRunningDevVm() === undefined;
  for (const [signal, status] of Object.entries(EXIT_STATUSES)) {
    process.on(signal, () => {
      printDevUpProgress(`interrupted; ${stopUnfinishedVm(isOwnVm)}`);
      process.exit(status);
    });
  }
}
