/** Parses a disk's SMART health from `smartctl --json` for ATA, NVMe and SCSI, and from sysfs for eMMC. */
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";
import type { ExecResult } from "../../lib/core/ports.ts";

export interface SmartReading {
  /**
   * `failing` means that SMART predicts a failure. `warning` means that the disk passes its self-assessment but is
   * damaged, worn or too hot.
   */
  readonly health: "passed" | "warning" | "failing";
  /** The reasons contain no numbers, so that the text stays the same while the condition lasts. */
  readonly reasons: readonly string[];
  readonly temperatureCelsius?: number;
  readonly reallocatedSectors?: number;
  /** Sectors that the disk can't read and has not replaced yet. */
  readonly unreadableSectors?: number;
  /** The number of uncorrectable errors over the disk's lifetime. */
  readonly mediaErrors?: number;
  /** The percentage of the disk's rated endurance that is used. It can exceed 100. */
  readonly wearPercent?: number;
}

/** The reason why a disk returned no SMART data. */
export type SmartSilence = "unsupported" | "asleep" | "no-answer";

/**
 * The exit code that `--nocheck` tells smartctl to use for a sleeping disk. It is not one of smartctl's own, because bit 0
 * means a bad command line and never appears with other bits.
 */
export const SMARTCTL_EXIT_ASLEEP = 3;
/** smartctl takes a failed query of the power mode for the mode SLEEP. An idle disk enters only STANDBY by itself. */
const POWER_MODE_QUERY_FAILED = "Device is in SLEEP mode";

const count = z.number().optional().catch(undefined);
const errors = z.object({ total_uncorrected_errors: count }).optional();
const attribute = z.object({
  id: z.number(),
  name: z.string(),
  when_failed: z.string().optional(),
  raw: z.object({ string: z.string() }),
});
const statistic = z.object({ offset: count, value: count, flags: z.object({ valid: z.boolean() }).optional() });
const outputSchema = z.object({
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
  ata_device_statistics: z
    .object({ pages: z.array(z.object({ number: count, table: z.array(statistic).optional() })) })
    .optional()
    .catch(undefined),
  nvme_smart_health_information_log: z
    .object({ critical_warning: count, percentage_used: count, media_errors: count })
    .optional(),
  scsi_grown_defect_list: count,
  scsi_percentage_used_endurance_indicator: count,
  scsi_error_counter_log: z.object({ read: errors, write: errors, verify: errors }).optional(),
});
type SmartctlOutput = z.infer<typeof outputSchema>;

const WORN_OUT = "its rated endurance is used up";
const FEW_SPARE_BLOCKS = "its spare blocks are running out";
/** The page of the ATA device statistics whose first entry is the Percentage Used Endurance Indicator. */
export const SSD_STATISTICS_PAGE = 7;

/** The meaning of each bit in the NVMe critical warning field, starting at bit 0. */
const NVME_WARNINGS = [
  FEW_SPARE_BLOCKS,
  "its temperature is out of range",
  "its reliability is degraded",
  "it has become read-only",
  "its power-loss protection has failed",
  "its persistent memory is unreliable",
];
const NVME_TEMPERATURE = 0b10;

/**
 * Parses the result of smartctl. The verdict comes from the output, because the exit status is a bit mask that old log
 * entries also set.
 */
export function parseSmartctl(result: Pick<ExecResult, "exitCode" | "stdout">): SmartReading | SmartSilence {
  if (result.exitCode === SMARTCTL_EXIT_ASLEEP)
    return result.stdout.includes(POWER_MODE_QUERY_FAILED) ? "no-answer" : "asleep";
  const report = outputSchema.safeParse(parseJson(result.stdout)).data;
  if (report === undefined) return "no-answer";
  if (report.smart_status === undefined) return isUnsupported(report) ? "unsupported" : "no-answer";
  const { passed, scsi } = report.smart_status;
  const bits = report.nvme_smart_health_information_log?.critical_warning ?? 0;
  const counters = parseCounters(report);
  const reportedProblems = [
    ...NVME_WARNINGS.filter((_, bit) => (bits & (1 << bit)) !== 0),
    ...(report.ata_smart_attributes?.table ?? [])
      .filter((each) => each.when_failed === "now")
      .map(({ name }) => `${name} has reached its threshold`),
    ...(passed || scsi?.ie_string === undefined ? [] : [scsi.ie_string]),
  ];
  const reasons = [
    ...(passed || reportedProblems.length > 0 ? reportedProblems : ["its SMART self-assessment failed"]),
    ...((counters.unreadableSectors ?? 0) > 0 ? ["it has unreadable sectors"] : []),
    ...((counters.mediaErrors ?? 0) > 0 ? ["it has had uncorrectable errors"] : []),
    ...((counters.wearPercent ?? 0) >= 100 ? [WORN_OUT] : []),
  ];
  // smartctl marks an NVMe disk as failed for temperature alone, but overheating is temporary.
  const isFailing = !passed && bits !== NVME_TEMPERATURE;
  return { health: isFailing ? "failing" : reasons.length > 0 ? "warning" : "passed", reasons, ...counters };
}

const isUnsupported = ({ smart_support: support, smartctl }: SmartctlOutput): boolean =>
  support?.available === false ||
  support?.enabled === false ||
  (smartctl?.messages ?? []).some(({ string }) =>
    /Unable to detect device type|USB bridge|please try adding/i.test(string),
  );

function parseCounters(report: SmartctlOutput): Omit<SmartReading, "health" | "reasons"> {
  // Vendors reuse attribute IDs for different things, so the name must match too. They also pack several numbers into
  // the raw value, whose text starts with the count.
  const ata = (id: number, name: RegExp): number | undefined => {
    const found = report.ata_smart_attributes?.table.find((each) => each.id === id && name.test(each.name));
    const digits = /^\d+\b/.exec(found?.raw.string ?? "")?.[0];
    return digits === undefined ? undefined : Number(digits);
  };
  const { nvme_smart_health_information_log: nvme, scsi_error_counter_log: log } = report;
  const scsiErrors = log && Object.values(log).reduce((sum, each) => sum + (each?.total_uncorrected_errors ?? 0), 0);
  const endurance = report.ata_device_statistics?.pages
    .find(({ number }) => number === SSD_STATISTICS_PAGE)
    ?.table?.find(({ offset, flags }) => offset === 8 && flags?.valid !== false);
  const all = {
    // SCSI disks without a temperature sensor report 0.
    temperatureCelsius: report.temperature?.current || undefined,
    reallocatedSectors: ata(5, /Realloc|Retired/) ?? report.scsi_grown_defect_list,
    unreadableSectors: ata(197, /Pending_Sector/),
    mediaErrors: nvme?.media_errors ?? ata(187, /Uncorr/) ?? scsiErrors,
    wearPercent: nvme?.percentage_used ?? endurance?.value ?? report.scsi_percentage_used_endurance_indicator,
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

/**
 * Parses an eMMC's wear (JESD84-B51). `life_time` has an estimate for each of two kinds of memory: 1 to 10 are steps of
 * 10 %, and 11 is beyond the rated life. `pre_eol_info` is 1 normally, 2 once 80 % of the spare blocks are used, and 3
 * when that is urgent. 0 means unknown in both.
 */
export function parseEmmcWear(lifeTime: string, preEolInfo: string): SmartReading | SmartSilence {
  const steps = lifeTime
    .trim()
    .split(" ")
    .map(Number)
    .filter((step) => step >= 1 && step <= 11);
  const preEol = Number(preEolInfo);
  if (steps.length === 0 && ![1, 2, 3].includes(preEol)) return "unsupported";
  const wearPercent = steps.length === 0 ? undefined : (Math.max(...steps) - 1) * 10;
  const reasons = [...([2, 3].includes(preEol) ? [FEW_SPARE_BLOCKS] : []), ...(wearPercent === 100 ? [WORN_OUT] : [])];
  return {
    health: reasons.length > 0 ? "warning" : "passed",
    reasons,
    ...(wearPercent !== undefined && { wearPercent }),
  };
}
