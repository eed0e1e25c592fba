/** Decodes the octal escapes in a mount point from /proc, such as `\040` for a space. */
export const decodeMountPoint = (point: string): string =>
  point.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
