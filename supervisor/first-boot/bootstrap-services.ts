/**
 * Defines the dependencies of first boot. The composition root provides the real implementations and tests provide
 * fakes.
 */
import type { FoundSource, Source } from "../../config/source.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { DiskUse, Inventory } from "../../lib/core/disk.ts";
import type { BootFacts, Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Executors } from "../../lib/core/step.ts";
import type { CarryOver } from "../../provision/install/run-steps.ts";
import type { InstallStep } from "../../provision/install/model.ts";
import type { ProvisionStep } from "../../provision/first-boot/plan.ts";
import type { RestoreStep } from "../../provision/first-boot/restore-plan.ts";
import type { NodePorts } from "../../provision/first-boot/steps.ts";
import type { State } from "../../state/open.ts";
import type { Reporter } from "./reporter.ts";

export type FoundDocument = FoundSource;

export interface BootstrapServices {
  readonly host: Host;
  readonly state: State;
  readonly paths: Paths;
  readonly version: string;
  readonly boot: BootFacts;
  /** The kernel command line, from `/proc/cmdline`. */
  readonly cmdline: string;
  readonly reporter: Reporter;
  readonly findDocument: () => Promise<Source>;
  readonly readInventory: () => Promise<Result<Inventory, AppError>>;
  /**
   * Checks which disks are in use before each destructive step. Defaults to reading the full inventory, which gives the
   * same result but is slower.
   */
  readonly readDiskUse?: () => Promise<Result<DiskUse, AppError>>;
  readonly executors: (ports: NodePorts) => Executors<Exclude<ProvisionStep, RestoreStep>>;
  readonly installExecutors: (carryOver: CarryOver) => Executors<InstallStep>;
  readonly signal?: AbortSignal;
}
