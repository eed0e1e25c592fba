/** A `Key=value` line in a systemd unit file. A list of values produces one line per value. */
export type UnitFileEntry = readonly [key: string, value: string | readonly string[]];
export type UnitFileSection = readonly [name: string, entries: readonly UnitFileEntry[]];

/**
 * Renders a systemd unit, drop-in, netdev or network file. Sections keep the given order, and empty ones are omitted.
 */
export function renderUnitFile(comment: string, sections: readonly UnitFileSection[]): string {
  const blocks = sections
    .map(([name, entries]) => {
      const lines = entries.flatMap(([key, value]) =>
        (typeof value === "string" ? [value] : value).map((each) => `${key}=${each}`),
      );
      return lines.length === 0 ? "" : [`[${name}]`, ...lines].join("\n");
    })
    .filter((block) => block !== "");
  return `${[`# ${comment}`, ...blocks].join("\n\n")}\n`;
}
