import { withDeadline } from "../node/deadline.ts";

const PART_TIMEOUT_MS = 8_000;

/** A report that hangs or fails is left out, never guessed. */
export const part = <T>(work: Promise<T>, otherwise: T): Promise<T> =>
  withDeadline(work, PART_TIMEOUT_MS, otherwise).catch(() => otherwise);
