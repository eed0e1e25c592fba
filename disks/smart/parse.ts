/** A disk's own account of its health, from `smartctl --json` for ATA, NVMe and SCSI. Pure. */
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";
import type { ExecResult } from "../../lib/core/ports.ts";

export interface SmartReading {
  /** `failing`: the disk announces its end. `warning`: it is damaged, worn or too hot, and calls itself good. */
  readonly health: "passed" | "warning" | "failing";
  /** Without numbers, so that one reason stays the same text while it lasts. */
  readonly reasons: readonly string[];
  readonly temperatureCelsius?: number;
  readonly reallocatedSectors?: number;
  /** Sectors that the disk can't read and has not replaced yet. */
  readonly unreadableSectors?: number;
  /** Errors that the disk could not correct, over its life. */
  readonly mediaErrors?: number;
  /** The share of its rated endurance that is used; may pass 100. */
  readonly wearPercent?: number;
}

/** Why there is no reading. */
export type SmartSilence = "unsupported" | "asleep" | "no-answer";

/** Asked for with `--nocheck`. No failure ends with it: bit 0 is a bad command line, and comes alone. */
export const EXIT_ASLEEP = 3;

const count = z.number().optional().catch(undefined);
const errors = z.object({ total_uncorrected_errors: count }).optional();
const attribute = z.object({
  id: z.number(),
  name: z.string(),
  when_failed: z.string().optional(),
  raw: z.object({ string: z.string() }),
});
const output = z.object({
  smartctl: z.object({ messages: z.array(z.object({ string: z.string() })).optional() }).optional(),
  smart_support: z.object({ available: z.boolean(), enabled: z.boolean().optional() }).optional(),
  smart_status: z
    .object({ passed: z.boolean(), scsi: z.object({ ie_string: z.string().optional() }).optional() })
    .optional(),
  temperature: z.object({ current: count }).optional(),
  ata_smart_attributes: z
    .object({ table: z.array(attribute) })
    .optional()
    .catch(undefined),
  nvme_smart_health_information_log: z
    .object({ critical_warning: count, percentage_used: count, media_errors: count })
    .optional(),
  scsi_grown_defect_list: count,
  scsi_percentage_used_endurance_indicator: count,
  scsi_error_counter_log: z.object({ read: errors, write: errors, verify: errors }).optional(),
});
type Output = z.infer<typeof output>;

/** By bit of NVMe's critical warning. */
const NVME_WARNINGS = [
  "its spare blocks are running out",
  "its temperature is out of range",
  "its reliability is degraded",
  "it has become read-only",
  "its power-loss protection has failed",
  "its persistent memory is unreliable",
];
const NVME_TEMPERATURE = 0b10;

/** The exit status is a mask that old log entries set too: the verdict is taken from the output. */
export function parseSmart(ran: Pick<ExecResult, "exitCode" | "stdout">): SmartReading | SmartSilence {
  if (ran.exitCode === EXIT_ASLEEP) return "asleep";
  const said = output.safeParse(parseJson(ran.stdout)).data;
  if (said === undefined) return "no-answer";
  if (said.smart_status === undefined) return isUnsupported(said) ? "unsupported" : "no-answer";
  const { passed, scsi } = said.smart_status;
  const bits = said.nvme_smart_health_information_log?.critical_warning ?? 0;
  const counters = countersOf(said);
  const announced = [
    ...NVME_WARNINGS.filter((_, bit) => (bits & (1 << bit)) !== 0),
    ...(said.ata_smart_attributes?.table ?? [])
      .filter((each) => each.when_failed === "now")
      .map(({ name }) => `${name} has reached its threshold`),
    ...(passed || scsi?.ie_string === undefined ? [] : [scsi.ie_string]),
  ];
  const reasons = [
    ...(passed || announced.length > 0 ? announced : ["its self-assessment has failed"]),
    ...((counters.unreadableSectors ?? 0) > 0 ? ["it has unreadable sectors"] : []),
    ...((counters.mediaErrors ?? 0) > 0 ? ["it has had errors that it could not correct"] : []),
    ...((counters.wearPercent ?? 0) >= 100 ? ["its rated endurance is used up"] : []),
  ];
  // smartctl fails an NVMe disk for heat alone, which passes.
  const isFailing = !passed && bits !== NVME_TEMPERATURE;
  return { health: isFailing ? "failing" : reasons.length > 0 ? "warning" : "passed", reasons, ...counters };
}

const isUnsupported = ({ smart_support: support, smartctl }: Output): boolean =>
  support?.available === false ||
  support?.enabled === false ||
  (smartctl?.messages ?? []).some(({ string }) =>
    /Unable to detect device type|USB bridge|please try adding/i.test(string),
  );

function countersOf(said: Output): Omit<SmartReading, "health" | "reasons"> {
  // Makers use one id for different things, and pack several numbers into a raw value: its text begins with the count.
  const ata = (id: number, name: RegExp): number | undefined => {
    const found = said.ata_smart_attributes?.table.find((each) => each.id === id && name.test(each.name));
    const digits = /^\d+\b/.exec(found?.raw.string ?? "")?.[0];
    return digits === undefined ? undefined : Number(digits);
  };
  const { nvme_smart_health_information_log: nvme, scsi_error_counter_log: log } = said;
  const scsiErrors = log && Object.values(log).reduce((sum, each) => sum + (each?.total_uncorrected_errors ?? 0), 0);
  const all = {
    // SCSI disks without a sensor say 0.
    temperatureCelsius: said.temperature?.current || undefined,
    reallocatedSectors: ata(5, /Realloc|Retired/) ?? said.scsi_grown_defect_list,
    unreadableSectors: ata(197, /Pending_Sector/),
    mediaErrors: nvme?.media_errors ?? ata(187, /Uncorr/) ?? scsiErrors,
    wearPercent: nvme?.percentage_used ?? said.scsi_percentage_used_endurance_indicator,
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}
