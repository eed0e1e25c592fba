/** What `--dev-shell` adds to an image: the shell, and what spares an emulator work (docs/testing.md). */

/** As sandbox/qemu/shell.ts speaks: one line in, evaluated, its output back; no prompt, no echo, no limit. */
const DEV_SHELL_UNIT = `[Unit]
Description=Root shell on the second serial port (development image)
ConditionPathExists=/dev/ttyS1
DefaultDependencies=no
IgnoreOnIsolate=yes

[Service]
ExecStart=/bin/sh -c 'stty raw -echo </dev/ttyS1; while IFS= read -r line; do eval "$$line"; done </dev/ttyS1 >/dev/ttyS1 2>/dev/null'
Environment=HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
WorkingDirectory=/
Restart=always
RestartSec=1
`;

/** By path below /usr/lib/systemd. */
export const TEST_FILES: Readonly<Record<string, string>> = {
  "system/corium-dev-shell.service": DEV_SHELL_UNIT,
  // An emulator must translate whatever Bun compiles, so interpreting is quicker there. `useJIT=0` would take FFI along.
  "system.conf.d/60-tests.conf": "[Manager]\nDefaultEnvironment=BUN_JSC_useBaselineJIT=0\n",
  // No console is painted for a machine without a graphics card.
  "system/corium-console@tty1.service.d/60-tests.conf":
    "[Unit]\nConditionPathExistsGlob=/sys/bus/pci/devices/*/boot_vga\n",
};
