/** Steps of the node itself; the other domains have their own. Plain data, never a secret. */
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { Joining } from "./join/judge.ts";
import type { PartStep } from "../parts/model.ts";

/** Waits until the clock can be believed. */
export interface ClockStep extends StepBase {
  readonly kind: "node:clock";
  /** The time servers, or the way to them, are the document's: that none has answered since the boot says nothing. */
  readonly isAskedAnew?: boolean;
}

/** Gets secrets from where the document says they are. */
export interface SecretsStep extends StepBase {
  readonly kind: "node:secrets";
  /** Field paths, e.g. `join.tokenFrom`. */
  readonly fields: readonly string[];
}

/** Asks the cluster whether it takes this node under its name. Changes nothing. */
export interface JoinStep extends StepBase {
  readonly kind: "node:join";
  /** Where the token stands among the secrets. */
  readonly tokenField: string;
  readonly joining: Joining;
}

/** Asks whether the cluster that this node would found is there already. Changes nothing. */
export interface FoundStep extends StepBase {
  readonly kind: "node:found";
  /** `https://HOST:PORT` of cluster.endpoint. */
  readonly server: string;
}

/** Moves a stack out of k0s's directory if the join step found that the cluster has handed it over. */
export interface HandoverStep extends StepBase {
  readonly kind: "node:handover";
}

/** Removes what an earlier document of this first boot had written and this one does not want. */
export interface EarlierStep extends StepBase {
  readonly kind: "node:earlier";
  readonly files: readonly string[];
  /** Interfaces of those files. */
  readonly overlays: readonly string[];
  readonly timers: readonly string[];
  /** Lines of /etc/crypttab, by their mapping. */
  readonly mappings: readonly string[];
}

/** What the node runs from now on, recorded as facts. */
export interface BaselineStep extends StepBase {
  readonly kind: "node:baseline";
  readonly documentSha256: string;
  readonly hostname: string;
  readonly machineId: string;
  readonly addresses: RecordedAddresses;
  readonly k0sVersion: string;
  /** Paths of every rendered file; their digests are taken when it runs. */
  readonly rendered: readonly string[];
}

/** The last act: bootstrap is over. */
export interface MarkerStep extends StepBase {
  readonly kind: "node:marker";
  readonly path: string;
}

export type NodeStep =
  ClockStep | SecretsStep | JoinStep | FoundStep | HandoverStep | EarlierStep | PartStep | BaselineStep | MarkerStep;
