/** Parses and formats memory and journal sizes in Kubernetes notation. */

/** Parses a size such as `512Mi` or `2GiB` into MiB. Returns undefined for anything else. */
export function parseMebibytes(text: string): number | undefined {
  const [, count, unit] = /^([1-9]\d{0,6})([MG])iB?$/.exec(text) ?? [];
  return count === undefined ? undefined : Number(count) * (unit === "G" ? 1024 : 1);
}

export const formatMebibytes = (count: number): string => (count % 1024 === 0 ? `${count / 1024}Gi` : `${count}Mi`);
