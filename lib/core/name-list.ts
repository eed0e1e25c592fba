/** Joins the first `max` names with commas, and counts the rest: `a, b and 3 more`. */
export const formatNameList = (names: readonly string[], max: number): string =>
  names.slice(0, max).join(", ") + (names.length > max ? ` and ${names.length - max} more` : "");
