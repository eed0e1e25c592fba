/** Formats sizes and size limits for people. */

/** GiB is the largest unit, because a tenth of a TiB is too coarse to tell two disks apart. */
const units = ["B", "KiB", "MiB", "GiB"] as const;

/**
 * Formats a size such as `1863.0 GiB` or `512 MiB`; a value without a fraction is exact. All output uses this format,
 * and a document may use it too.
 */
export function formatSize(bytes: number): string {
  let value = bytes;
  let unitIndex = 0;
  while (value >= 1024 && unitIndex < units.length - 1) {
    value /= 1024;
    unitIndex += 1;
  }
  return `${Number.isInteger(value) ? value : value.toFixed(1)} ${units[unitIndex] ?? "B"}`;
}

/** Says that something exceeds a size limit. Pass undefined if the size is unknown because reading stopped early. */
export function formatTooLarge(subject: string, sizeBytes: number | undefined, limitBytes: number): string {
  const limit = `larger than the limit of ${formatSize(limitBytes)}`;
  if (sizeBytes === undefined) return `${subject} is ${limit}`;
  // Rounding must not make the size look equal to the limit.
  const isClose = sizeBytes < limitBytes * 1.1;
  return `${subject} is ${isClose ? `${sizeBytes} bytes` : formatSize(sizeBytes)}, ${limit}`;
}
