/**
 * The files that `--dev-shell` adds to an image: a root shell, and settings that reduce the load on an emulator
 * (docs/development/testing.md).
 */

/**
 * This shell speaks the protocol of sandbox/qemu/shell.ts: it evaluates each input line and returns the output, with no
 * prompt, echo or length limit.
 */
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

/** The files that `--dev-shell` adds, keyed by their path below /usr/lib/systemd. */
export const DEV_SHELL_FILES: Readonly<Record<string, string>> = {
  "system/corium-dev-shell.service": DEV_SHELL_UNIT,
  // An emulator must translate all the code that Bun's JIT compiles, so interpreting is faster there. `useJIT=0` would
  // also disable FFI.
  "system.conf.d/60-tests.conf": "[Manager]\nDefaultEnvironment=BUN_JSC_useBaselineJIT=0\n",
  // Skip drawing the console on a machine without a graphics card.
  "system/corium-console@tty1.service.d/60-tests.conf":
    "[Unit]\nConditionPathExistsGlob=/sys/bus/pci/devices/*/boot_vga\n",
};
