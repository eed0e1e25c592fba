/** Formats metrics in the text format of Prometheus (version 0.0.4). */

type Labels = Readonly<Record<string, string>>;
export type Sample = readonly [labels: Labels, value: number];
export type Gauge = readonly [name: string, help: string, samples: readonly Sample[]];

/** Formats one metric family. A family without samples is omitted. */
export function family(
  name: string,
  help: string,
  samples: readonly Sample[],
  type: "gauge" | "counter" = "gauge",
): readonly string[] {
  if (samples.length === 0) return [];
  return [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} ${type}`,
    ...samples.map(([labels, value]) => `${name}${formatLabels(labels)} ${value}`),
  ];
}

function formatLabels(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escape(value)}"`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

const escape = (text: string): string => text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");

export const bit = (value: boolean): number => (value ? 1 : 0);

/** Makes families with one sample for each item whose value is known. */
export const familiesOver =
  <T>(items: readonly T[], labels: (item: T) => Labels) =>
  (name: string, help: string, valueOf: (item: T) => number | undefined): readonly string[] =>
    family(
      name,
      help,
      items.flatMap((item): Sample[] => {
        const value = valueOf(item);
        return value === undefined ? [] : [[labels(item), value]];
      }),
      name.endsWith("_total") ? "counter" : "gauge",
    );

export const unixTime = (time: string | undefined): number | undefined =>
  time === undefined ? undefined : Date.parse(time) / 1000;
