/** Turns the plans of applications into phases, and into the lines of a plan. */
import type { LiveNode } from "../engine/model.ts";
import { type Colorizer, escapeControlChars } from "../output/printable.ts";
import type { ApplicationPhase, ApplicationPlan } from "./model.ts";

export interface ApplicationPhases {
  /** These two run before anything else changes. */
  readonly giveUp: ApplicationPhase<"start-pods">;
  readonly copy: ApplicationPhase<"copy-volumes">;
  /** These two run directly before and after the change of the add-ons and manifests. */
  readonly restore: ApplicationPhase<"restore-volumes">;
  readonly start: ApplicationPhase<"start-pods">;
}

/** A phase without work has no nodes. */
export function planApplicationPhases(
  plans: readonly ApplicationPlan[],
  controllers: readonly LiveNode[],
  command: string,
): ApplicationPhases {
  function toPhase<Kind extends string>(
    kind: Kind,
    isIncluded: (plan: ApplicationPlan) => boolean,
    describe: (names: string) => readonly string[],
  ): ApplicationPhase<Kind> {
    const applications = plans.filter(isIncluded);
    const machines = applications.flatMap(({ volumes }) => volumes.map(({ machine }) => machine));
    const nodes = applications.length === 0 ? [] : [...new Set([...controllers.slice(0, 1), ...machines])];
    const steps = describe(applications.map(({ name }) => name).join(", "));
    return { kind, applications, command, nodes, stops: [], steps };
  }
  const describeStart = (names: string): readonly string[] => [`start the pods of ${names}`];
  const isAt = (stage: string): boolean => plans.some(({ rollback }) => rollback?.change.rollback.stage === stage);
  const describeRestore = (names: string): readonly string[] => [
    ...(isAt("stopping") ? [`stop the pods of ${names}`, `copy the volumes of ${names}`] : []),
    ...(isAt("stopping") || isAt("restoring") ? [`restore the volumes of ${names}`] : []),
  ];
  return {
    giveUp: toPhase("start-pods", ({ abandonsRollback }) => abandonsRollback === true, describeStart),
    copy: toPhase(
      "copy-volumes",
      ({ change }) => change !== undefined,
      (names) => [`copy the volumes of ${names}`],
    ),
    restore: toPhase("restore-volumes", ({ rollback }) => rollback !== undefined, describeRestore),
    start: toPhase(
      "start-pods",
      ({ rollback, endsRollback }) => rollback !== undefined || endsRollback === true,
      describeStart,
    ),
  };
}

export const formatApplicationPlan = ({ name, notes }: ApplicationPlan, paint: Colorizer): readonly string[] =>
  notes.length === 0
    ? []
    : [paint(escapeControlChars(`data of ${name}:`), "bold"), ...notes.map((note) => `  ${escapeControlChars(note)}`)];
