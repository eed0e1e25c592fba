/** Matches label selectors in kubectl's syntax: `a=b,c!=d,e in (f,g),h,!i`. */

type Labels = Readonly<Record<string, string>>;

function matches(labels: Labels, part: string): boolean {
  const set = /^(\S+) (in|notin) \((.*)\)$/.exec(part);
  if (set !== null) {
    const [, key = "", setOperator, values = ""] = set;
    const isIn = values
      .split(",")
      .map((value) => value.trim())
      .includes(labels[key] ?? "");
    return (isIn && key in labels) === (setOperator === "in");
  }
  const [, key = "", operator, value = ""] = /^([^=!]+)(==?|!=)(.*)$/.exec(part) ?? [];
  if (operator !== undefined) return (labels[key] === value) === (operator !== "!=");
  return part.startsWith("!") ? !(part.slice(1) in labels) : part in labels;
}

export const matchesSimLabelSelector = (labels: Labels | undefined, selector: string | null): boolean =>
  (selector ?? "")
    .split(/,(?![^(]*\))/)
    .map((part) => part.trim())
    .filter((part) => part !== "")
    .every((part) => matches(labels ?? {}, part));
