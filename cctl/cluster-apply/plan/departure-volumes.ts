import type { Departure } from "../model.ts";

/**
 * Describes the volumes of a machine that is not reset. The plan of a reset names the claims itself, and says whether
 * it erases their data.
 */
export const describeUnreachableVolumes = ({ flag, volumeClaims = [] }: Departure): readonly string[] =>
  volumeClaims.map(
    (claim) =>
      `the data of volume claim ${claim} is neither erased nor copied from its disk${
        flag === "remove" ? "" : "; on another disk, only a backup can bring it back"
      }`,
  );
