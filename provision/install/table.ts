/** Pure functions that render sfdisk input and parse sfdisk output for the system partition table. */
import { z } from "zod";
import type { DiskLayout } from "../../boot/layout.ts";
import { SYSTEM_PARTITIONS, renderSfdiskScript } from "../../boot/layout.ts";
import { parseJson } from "../../lib/core/json.ts";

/** The name of the state partition until the installation is complete. */
export const UNFINISHED_STATE_PARTITION_NAME = "corium-installing";

export const STATE_PARTITION_NUMBER = SYSTEM_PARTITIONS.find(({ role }) => role === "state")?.number ?? 7;
export const STATE_PARTITION_NAME = SYSTEM_PARTITIONS.find(({ role }) => role === "state")?.name ?? "corium-state";

export const renderInstallingSfdiskScript = (layout: DiskLayout): string =>
  renderSfdiskScript(layout).replace(`name="${STATE_PARTITION_NAME}"`, `name="${UNFINISHED_STATE_PARTITION_NAME}"`);

const sfdiskDumpSchema = z.looseObject({
  partitiontable: z.looseObject({
    label: z.string(),
    id: z.string(),
    sectorsize: z.number().default(512),
    partitions: z
      .array(
        z.looseObject({
          start: z.number(),
          size: z.number(),
          type: z.string(),
          uuid: z.string(),
          name: z.string().default(""),
        }),
      )
      .default([]),
  }),
});

/**
 * Returns true if the output of `sfdisk --json DISK` shows exactly this layout, whether or not the installation is
 * complete.
 */
export function matchesDiskLayout(json: string, layout: DiskLayout): boolean {
  const table = parseSfdiskDump(json);
  if (table === undefined || table.label !== "gpt" || table.id.toLowerCase() !== layout.diskGuid) return false;
  if (table.partitions.length !== layout.partitions.length) return false;
  return layout.partitions.every((expected, index) => {
    const found = table.partitions[index];
    const names =
      expected.name === STATE_PARTITION_NAME
        ? [STATE_PARTITION_NAME, UNFINISHED_STATE_PARTITION_NAME]
        : [expected.name];
    return (
      found !== undefined &&
      found.start * table.sectorsize === expected.startBytes &&
      found.size * table.sectorsize === expected.sizeBytes &&
      found.type.toLowerCase() === expected.typeGuid &&
      found.uuid.toLowerCase() === expected.partUuid &&
      names.includes(found.name)
    );
  });
}

/**
 * Returns the name of the state partition from `sfdisk --json` output. The name shows whether the installation is
 * complete.
 */
export const stateLabelFromSfdiskJson = (json: string): string | undefined =>
  parseSfdiskDump(json)?.partitions[STATE_PARTITION_NUMBER - 1]?.name;

function parseSfdiskDump(json: string): z.infer<typeof sfdiskDumpSchema>["partitiontable"] | undefined {
  return sfdiskDumpSchema.safeParse(parseJson(json)).data?.partitiontable;
}
