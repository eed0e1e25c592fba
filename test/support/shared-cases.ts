/**
 * The tables of cases beside the repository: `next/NAME.jsonl` where it exists, else `NAME.jsonl`. Undefined on a machine
 * that has them not.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

const FOLDER = join(import.meta.dir, "../../../shared/cases");

/** Cases that do not hold yet, by name. The lists only shrink: one that holds fails its test until it is taken off. */
const PENDING = {
  config: [],
  diff: [],
} as const satisfies Readonly<Record<string, readonly string[]>>;

/** Classes that the tables have from before these fields could change in service, and what they are now. */
const RECLASSED: Readonly<Record<string, object>> = {
  "immutable: overlay key": {
    result: "guarded",
    fields: [{ path: "wireguard[wg0].privateKey", class: "guarded" }],
    exit: 5,
  },
  "immutable: VRRP password, id and peers": {
    fields: [
      { path: "ha.authPass", class: "safe" },
      { path: "ha.unicastPeers", class: "safe" },
      { path: "ha.virtualRouterID", class: "immutable" },
    ],
  },
};

type Table = keyof typeof PENDING;

export const isPending = (table: Table, name: string): boolean => (PENDING[table] as readonly string[]).includes(name);

/** What a pending case that holds fails with. */
export const noLongerPending = (table: Table, name: string): string =>
  `"${name}" holds now: take it off the list of pending ${table} cases in test/support/shared-cases.ts`;

/** Names on the list that the table has not. */
export const strangers = (table: Table, cases: readonly { readonly name: string }[]): readonly string[] =>
  PENDING[table].filter((name) => !cases.some((one) => one.name === name));

export function readCases<T extends { readonly name: string }>(table: Table | "render"): readonly T[] | undefined {
  const file = [join(FOLDER, "next", `${table}.jsonl`), join(FOLDER, `${table}.jsonl`)].find((path) =>
    existsSync(path),
  );
  if (file === undefined) return undefined;
  const lines = readFileSync(file, "utf8").split("\n").filter(Boolean);
  return lines.map((line) => JSON.parse(line) as T).map((one) => ({ ...one, ...RECLASSED[one.name] }));
}
