/** What goes between `cctl ui` and its page. The page knows nothing else: all that a node said arrives as plain text. */

export type Tone = "good" | "warn" | "bad" | "quiet" | "strong" | "code";

export interface Span {
  readonly text: string;
  readonly tone?: Tone;
}

export type Line = readonly Span[];

/** A word that says all by itself; the tone adds a sign and a colour. */
export interface Standing {
  readonly word: string;
  readonly tone: "good" | "warn" | "bad" | "quiet";
}

export interface Fault {
  readonly subject: string;
  readonly what: Line;
  readonly cure: Line;
  /** The tab of the node that shows more. */
  readonly tab?: Tab;
}

export interface Running {
  readonly id: string;
  readonly text: string;
  /** Until the node takes the change back. */
  readonly leftMs?: number;
  readonly canKeep: boolean;
  readonly canTakeBack: boolean;
}

export interface NodeRow {
  /** By it the page names the node in its calls. */
  readonly address: string;
  readonly name: string;
  readonly state: Standing;
  /** Grows with each answer or failure of the node. */
  readonly looks: number;
  readonly canChange: boolean;
  readonly faults: readonly Fault[];
  readonly running?: Running;
  /** Absent while it has not answered. */
  readonly facts?: {
    readonly is: string;
    readonly config: Standing;
    readonly release: string;
    readonly update?: string;
    readonly kubernetes: string;
    readonly load: string;
    readonly sharedAddress: string;
    readonly up: string;
  };
}

export interface Overview {
  readonly verdict: Standing;
  readonly nodes: readonly NodeRow[];
  /** Those that are no single node's: of a cluster, of the certificate. */
  readonly faults: readonly Fault[];
  readonly role: string;
  readonly version: string;
}

export const VIEWS = ["status", "storage", "disks", "network", "configuration", "operations"] as const;
export type View = (typeof VIEWS)[number];
export type Tab = Exclude<View, "disks"> | "logs" | "events" | "apply";

export type Fact = readonly [label: string, lines: readonly Line[]];

export type Section = { readonly title: string } & (
  | { readonly facts: readonly Fact[] }
  | { readonly head: readonly string[]; readonly rows: readonly (readonly Line[])[] }
  | { readonly listing: readonly Line[] }
  | { readonly note: Line }
);

export interface PlacedFinding {
  readonly severity: "error" | "warning";
  readonly text: string;
  readonly line?: number;
  /** That line of the document. */
  readonly source?: string;
}

export interface Plan {
  readonly findings: readonly PlacedFinding[];
  readonly listing: readonly Line[];
  /** Why it can't be applied as it is. */
  readonly obstacle?: string;
  /** Absent where there is nothing to apply. */
  readonly id?: string;
}

export interface Applied {
  readonly said: string;
  /** The operation, where it waits to be confirmed. */
  readonly waits?: string;
}

export interface FeedLine {
  readonly at: string;
  readonly source: string;
  readonly level: string;
  readonly text: string;
  readonly tone?: Tone;
}

export interface Problem {
  readonly problem: string;
}

/** The header that carries the page's own half of the session. */
export const KEY_HEADER = "x-cctl-key";

type Of<More = unknown> = { readonly node: string } & More;

/** Each is `POST /call/NAME`, and there are no others. `typed`: the node's name, as a person typed it. */
export interface Calls {
  overview: { asks: { readonly isUrgent: boolean }; gets: Overview };
  view: { asks: Of<{ readonly view: View }>; gets: readonly Section[] };
  units: { asks: Of; gets: readonly string[] };
  document: { asks: Of<{ readonly which: "running" | "previous" }>; gets: string };
  plan: {
    asks: Of<{ readonly document: string; readonly confirmWithin: string; readonly ownsPatch: boolean }>;
    gets: Plan;
  };
  apply: { asks: Of<{ readonly plan: string; readonly typed: string }>; gets: Applied };
  keep: { asks: Of<{ readonly operation: string; readonly typed: string }>; gets: string };
  undo: { asks: Of<{ readonly operation: string }>; gets: string };
}

/** `POST /feed`, answered with a `FeedLine` or a `Problem` a line. `unit`: empty for all. */
export type FeedWish = Of<{ readonly of: "logs" | "events"; readonly unit: string }>;
