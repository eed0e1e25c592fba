/** What a first boot needs of the world; the composition root fills it with the real things, tests with others. */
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
  /** `/proc/cmdline`. */
  readonly cmdline: string;
  readonly reporter: Reporter;
  readonly findDocument: () => Promise<Source>;
  readonly readInventory: () => Promise<Result<Inventory, AppError>>;
  /** The look before each step that destroys. Default: the whole inventory, which says the same at more cost. */
  readonly readDiskUse?: () => Promise<Result<DiskUse, AppError>>;
  readonly executors: (ports: NodePorts) => Executors<Exclude<ProvisionStep, RestoreStep>>;
  readonly installExecutors: (carryOver: CarryOver) => Executors<InstallStep>;
  readonly signal?: AbortSignal;
}
