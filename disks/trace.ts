/**
 * The environment that turns on libblkid's probe trace. Only the trace distinguishes a probe that stopped at a read
 * error from one that found nothing.
 */
export const libblkidTraceEnv = { LIBBLKID_DEBUG: "lowprobe" } as const;

const TRACE_LINE = /^\d+: libblkid: /;

export const stripLibblkidTrace = (stderr: string): string =>
  stderr
    .split("\n")
    .filter((line) => !TRACE_LINE.test(line))
    .join("\n");

/**
 * Returns a message if the trace shows that a probe was aborted. `failed=1` is the normal end of a probe that finds
 * nothing more; a negative number is an error.
 */
export function parseLibblkidProbeError(stderr: string): string | undefined {
  if (!/^\d+: libblkid: .*\(failed=-\d+\)/m.test(stderr)) return undefined;
  const reason = /^\d+: libblkid: .*\bread failed: (.+)$/m.exec(stderr)?.[1]?.trim();
  return `the scan for existing data did not complete${reason === undefined ? "" : `: ${reason}`}`;
}
