/**
 * The types exchanged between the `cctl ui` server and its page. The page knows nothing else: everything from a node
 * reaches it as plain text.
 */

export type Tone = "good" | "warn" | "bad" | "quiet" | "strong" | "code";

export interface Span {
  readonly text: string;
  readonly tone?: Tone;
}

export type Line = readonly Span[];

/** A status label that is clear from its text alone. The tone adds an icon and a color. */
export interface Standing {
  readonly word: string;
  readonly tone: "good" | "warn" | "bad" | "quiet";
}

export interface Fault {
  readonly subject: string;
  readonly what: Line;
  readonly cure: Line;
  /** The node's tab that shows more detail. */
  readonly tab?: Tab;
}

export interface Running {
  readonly id: string;
  readonly text: string;
  /** The time until the node rolls the change back. */
  readonly leftMs?: number;
  readonly canKeep: boolean;
  readonly canTakeBack: boolean;
}

export interface NodeRow {
  /** The address by which the page identifies the node in its calls. */
  readonly address: string;
  readonly name: string;
  readonly state: Standing;
  /** Counts the completed polls of the node, whether they succeeded or failed. */
  readonly looks: number;
  readonly canChange: boolean;
  readonly faults: readonly Fault[];
  readonly running?: Running;
  /** Absent until the node has responded. */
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
  /** Faults that belong to no single node, such as those of a cluster or the client certificate. */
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
  /** The text of the document line that the finding refers to. */
  readonly source?: string;
}

export interface Plan {
  readonly findings: readonly PlacedFinding[];
  readonly listing: readonly Line[];
  /** The reason why the plan cannot be applied as it is. */
  readonly obstacle?: string;
  /** The plan's ID. Absent if there is nothing to apply. */
  readonly id?: string;
}

export interface Applied {
  readonly said: string;
  /** The operation's ID, if the change awaits confirmation. */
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

/** The HTTP header that carries the session key, which a request needs in addition to the cookie. */
export const KEY_HEADER = "x-cctl-key";

type NodeRequest<More = unknown> = { readonly node: string } & More;

/**
 * All calls that the page can make, each sent as `POST /call/NAME`. `typed` is the node's name as the user typed it to
 * confirm.
 */
export interface Calls {
  overview: { asks: { readonly isUrgent: boolean }; gets: Overview };
  view: { asks: NodeRequest<{ readonly view: View }>; gets: readonly Section[] };
  units: { asks: NodeRequest; gets: readonly string[] };
  document: { asks: NodeRequest<{ readonly which: "running" | "previous" }>; gets: string };
  plan: {
    asks: NodeRequest<{ readonly document: string; readonly confirmWithin: string; readonly ownsPatch: boolean }>;
    gets: Plan;
  };
  apply: { asks: NodeRequest<{ readonly plan: string; readonly typed: string }>; gets: Applied };
  keep: { asks: NodeRequest<{ readonly operation: string; readonly typed: string }>; gets: string };
  undo: { asks: NodeRequest<{ readonly operation: string }>; gets: string };
}

/**
 * The body of `POST /feed`, which responds with one `LogFeedLine` or `UiErrorBody` per line. An empty `unit` selects
 * all units.
 */
export type FeedWish = NodeRequest<{ readonly of: "logs" | "events"; readonly unit: string }>;
