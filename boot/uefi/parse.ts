/** Parses the output of efibootmgr 18, which prints each entry's device path after a tab. */

export interface UefiBootEntry {
  /** The four hexadecimal digits in the name of the `Boot####` variable. */
  readonly number: string;
  readonly label: string;
  /** The firmware skips an entry that is not active. */
  readonly isActive: boolean;
  /** The lower-case UUID of the GPT partition that the entry boots from. Network and device entries have none. */
  readonly partUuid?: string;
}

export interface UefiBootMenu {
  readonly order: readonly string[];
  readonly entries: readonly UefiBootEntry[];
}

export function parseEfibootmgr(output: string): UefiBootMenu {
  const order = /^BootOrder: (\S+)$/m.exec(output)?.[1]?.split(",") ?? [];
  const entries = [...output.matchAll(/^Boot([0-9A-F]{4})([* ]) ([^\t\n]*)(.*)$/gm)].map(
    ([, number = "", mark, label = "", path = ""]): UefiBootEntry => {
      const partUuid = /\bHD\(\d+,GPT,([0-9a-f-]{36}),/i.exec(path)?.[1]?.toLowerCase();
      return { number, label, isActive: mark === "*", ...(partUuid === undefined ? {} : { partUuid }) };
    },
  );
  return { order, entries };
}
