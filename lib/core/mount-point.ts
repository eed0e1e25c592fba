/** Decodes the four characters that proc_pid_mounts(5) escapes. */
export const decodeMountPoint = (point: string): string =>
  point.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
