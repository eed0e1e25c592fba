/** Formats the sets, blocks and matches of nftables rules. */

export const FAMILIES = [
  { version: 4, header: "ip" },
  { version: 6, header: "ip6" },
] as const;

export const inFamily = (version: 4 | 6, addresses: readonly string[]): readonly string[] =>
  addresses.filter((address) => address.includes(":") === (version === 6));

export const formatSet = (elements: readonly (string | number)[]): string => `{ ${[...new Set(elements)].join(", ")} }`;

export const block = (head: string, lines: readonly string[]): readonly string[] => [
  `${head} {`,
  ...lines.map((line) => `  ${line}`),
  "}",
];

/** Returns one match for each IP family that has addresses. */
export const matchAddresses = (field: "saddr" | "daddr", addresses: readonly string[]): readonly string[] =>
  FAMILIES.flatMap(({ version, header }) => {
    const own = inFamily(version, addresses);
    return own.length === 0 ? [] : `${header} ${field} ${formatSet(own)}`;
  });

export const accept = (matches: readonly string[]): readonly string[] => matches.map((match) => `${match} accept`);
