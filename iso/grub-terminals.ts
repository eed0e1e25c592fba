/** Renders the part of GRUB's scripts that chooses its terminals. */
import { type Architecture, ARCHITECTURES } from "../lib/core/architecture.ts";

/** A BIOS has no serial console of its own. On arm64, the firmware's console already includes the serial port. */
const SELECT_TERMINALS = `if [ -n "$leave_port" ]; then
  terminal_input console
  terminal_output console
elif serial --unit=0 --speed=115200; then
  terminal_input console serial
  terminal_output console serial
fi
`;

/**
 * Opens the first serial port, unless `$args` names only other consoles. The port may then belong to a device such as a
 * GPS receiver, so it is closed even if the boot media's script has opened it. `console=uart…` may mean any port.
 */
export function formatTerminalSetup(architecture: Architecture): string {
  const { serialPort, hasBios } = ARCHITECTURES[architecture];
  return `set leave_port=""
if regexp '(^| )console=' "$args"; then set leave_port=1; fi
if regexp '(^| )console=(${serialPort}|uart)' "$args"; then set leave_port=""; fi
${hasBios ? SELECT_TERMINALS : ""}`;
}
