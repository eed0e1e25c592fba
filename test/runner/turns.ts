/** Which virtual machines a run starts. All of them take hours, so they take turns, and the commit says whose it is. */

export const TURNS = 10;

/** Each has one processor. */
export const MACHINES_AT_ONCE = 2;

/** What the machines of one turn may be planned to take: the rest of a run takes 20 minutes, and all of it less than 60. */
export const TURN_SECONDS = 35 * 60;

interface Row {
  /** An estimate, for planning only: the runner prints what a file really took. */
  readonly seconds: number;
  readonly turns: readonly number[];
  /** A cluster needs the whole host: starved members lose their elections. */
  readonly isAlone?: true;
}

const EACH = Array.from({ length: TURNS }, (_, at) => at + 1);

/** By the name of the file below test/qemu. */
const ROWS: Readonly<Record<string, Row>> = {
  // In the turns of neither a cluster is claimed and brought into service.
  "day-two": { seconds: 550, turns: [1, 2, 4, 8] },
  verbs: { seconds: 550, turns: [6] },
  // Another of its ten cuts in each.
  "power-cuts": { seconds: 130, turns: EACH },
  console: { seconds: 500, turns: [1] },
  sources: { seconds: 850, turns: [1] },
  upgrade: { seconds: 1000, turns: [1] },
  "upgrade-faults": { seconds: 850, turns: [1] },
  "write-logs": { seconds: 450, turns: [2] },
  "array-life": { seconds: 650, turns: [2] },
  "disk-boot": { seconds: 700, turns: [2] },
  luks: { seconds: 1000, turns: [2] },
  mirror: { seconds: 650, turns: [2] },
  "comes-back": { seconds: 140, turns: [3] },
  "cluster/day-two": { seconds: 1900, turns: [3], isAlone: true },
  clone: { seconds: 500, turns: [4] },
  "disk-care": { seconds: 1500, turns: [4] },
  "keep-or-undo": { seconds: 800, turns: [4] },
  sectors: { seconds: 550, turns: [4] },
  released: { seconds: 250, turns: [5] },
  boot: { seconds: 420, turns: [5] },
  "two-sites": { seconds: 1550, turns: [5], isAlone: true },
  "mirror-alone": { seconds: 900, turns: [6] },
  refusals: { seconds: 1100, turns: [6] },
  reset: { seconds: 700, turns: [6] },
  parts: { seconds: 300, turns: [6] },
  // One of its six subjects in each round.
  site: { seconds: 500, turns: [6] },
  // One subject and one cut in each round.
  "site-cuts": { seconds: 400, turns: [7] },
  "cluster/add-ons": { seconds: 1700, turns: [7], isAlone: true },
  "array-cuts": { seconds: 1000, turns: [8] },
  cuts: { seconds: 950, turns: [8] },
  raid: { seconds: 1100, turns: [8] },
  renew: { seconds: 450, turns: [8] },
  backup: { seconds: 550, turns: [9] },
  handover: { seconds: 350, turns: [9] },
  // One of its six outages in each round.
  "cluster/outages": { seconds: 1550, turns: [9], isAlone: true },
  "harness/vm": { seconds: 100, turns: [10] },
  "cluster/namesakes": { seconds: 1900, turns: [10], isAlone: true },
};

export const MACHINE_FILES: ReadonlyMap<string, Row> = new Map(
  Object.entries(ROWS).map(([name, row]) => [`test/qemu/${name}.vm.test.ts`, row]),
);

/** In how many commits after one of that turn the file runs: 0 for now. A file without a row always runs. */
export const commitsUntil = (path: string, turn: number): number =>
  Math.min(...(MACHINE_FILES.get(path)?.turns ?? EACH).map((own) => (own - turn + TURNS) % TURNS));

const secondsOf = ({ path }: { readonly path: string }): number => MACHINE_FILES.get(path)?.seconds ?? 0;

/** Those that run side by side, the longest first so that none is left over at the end; then those that run alone. */
export function orderOf<File extends { readonly path: string }>(files: readonly File[]) {
  const { together = [], alone = [] } = Object.groupBy(
    files.toSorted((a, b) => secondsOf(b) - secondsOf(a)),
    ({ path }) => (MACHINE_FILES.get(path)?.isAlone === true ? "alone" : "together"),
  );
  return { together, alone };
}

export function plannedSeconds(files: readonly { readonly path: string }[]): number {
  const { together, alone } = orderOf(files);
  const lanes = Array.from({ length: MACHINES_AT_ONCE }, () => 0);
  for (const file of together) {
    const soonest = Math.min(...lanes);
    lanes[lanes.indexOf(soonest)] = soonest + secondsOf(file);
  }
  return alone.reduce((sum, file) => sum + secondsOf(file), Math.max(...lanes));
}

/** The closing lines about the files that a turn leaves to others, the soonest first. */
export const dueLines = (paths: readonly string[], turn: number): readonly string[] =>
  [...Map.groupBy(paths, (path) => commitsUntil(path, turn))]
    .filter(([commits]) => commits > 0)
    .toSorted(([a], [b]) => a - b)
    .map(([commits, due]) => `due in turn ${((turn + commits - 1) % TURNS) + 1}: ${due.map(shortName).join(", ")}`);

export const shortName = (path: string): string => path.replaceAll(/^test\/qemu\/|\.vm\.test\.ts$/g, "");
