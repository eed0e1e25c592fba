import type { Vm } from "../../../sandbox/qemu/vm.ts";

/**
 * Waits until the console shows a claim code and the mirror is in a state such as `degraded 1/2`. A serial console prints
 * only the lines that changed, so the two can come in either order, and only the last `array:` line is current.
 */
export async function waitForClaimableMirror(vm: Vm, state: string, timeoutMs: number): Promise<void> {
  await vm.console.expect(/claim code: /, timeoutMs);
  await vm.console.expect(new RegExp(`array: system raid1 ${state}(?![^]*\\narray: )`), timeoutMs, { fromStart: true });
}
