/**
 * The types exchanged between the `cctl ui` server and its page. The page knows nothing else: everything from a node
 * reaches it as plain text.
 */

export type TextTone = "good" | "warn" | "bad" | "quiet" | "strong" | "code";

export interface StyledSpan {
  readonly text: string;
  readonly tone?: TextTone;
}

export type StyledLine = readonly StyledSpan[];

/** A status label that is clear from its text alone. The tone adds an icon and a color. */
export interface StatusBadge {
  readonly word: string;
  readonly tone: "good" | "warn" | "bad" | "quiet";
}

export interface FaultWithHint {
  readonly subject: string;
  readonly what: StyledLine;
  readonly hint: StyledLine;
  /** The node's tab that shows more detail. */
  readonly tab?: NodeTabName;
}

export interface UiRunningOperation {
  readonly id: string;
  readonly text: string;
  /** The time until the node rolls the change back. */
  readonly leftMs?: number;
  readonly canKeep: boolean;
  readonly canRollBack: boolean;
}

export interface OverviewNodeRow {
  /** The address by which the page identifies the node in its calls. */
  readonly address: string;
  readonly name: string;
  /** The name, preceded by the cluster's if another node has the same name. */
  readonly label: string;
  readonly state: StatusBadge;
  /** Counts the completed polls of the node, whether they succeeded or failed. */
  readonly pollCount: number;
  readonly canChange: boolean;
  readonly faults: readonly FaultWithHint[];
  readonly running?: UiRunningOperation;
  /** Absent until the node has responded. */
  readonly facts?: {
    readonly role: string;
    readonly config: StatusBadge;
    readonly release: string;
    readonly update?: string;
    readonly kubernetes: string;
    readonly load: string;
    readonly sharedAddress: string;
    readonly up: string;
  };
}

export interface OverviewSite {
  readonly key: string;
  /** The cluster's name, or the node's if its cluster is unknown. */
  readonly name: string;
  /** The state of the worst node. */
  readonly state: StatusBadge;
  readonly releases: string;
  readonly backupAge: StyledLine;
  /** The addresses of the site's nodes, worst first. */
  readonly addresses: readonly string[];
}

export interface UiOverview {
  readonly verdict: StatusBadge;
  /** Sorted with the worst first. */
  readonly sites: readonly OverviewSite[];
  readonly nodes: readonly OverviewNodeRow[];
  /** Faults that belong to no single node, such as those of a cluster or the client certificate. */
  readonly faults: readonly FaultWithHint[];
  readonly role: string;
  readonly version: string;
}

export const NODE_VIEW_NAMES = [
  "status",
  "storage",
  "disks",
  "volumes",
  "network",
  "configuration",
  "operations",
] as const;
export type NodeViewName = (typeof NODE_VIEW_NAMES)[number];
export type NodeTabName = Exclude<NodeViewName, "disks"> | "logs" | "events" | "apply";

export type LabeledLines = readonly [label: string, lines: readonly StyledLine[]];

export type PageSection = { readonly title: string } & (
  | { readonly facts: readonly LabeledLines[] }
  | { readonly head: readonly string[]; readonly rows: readonly (readonly StyledLine[])[] }
  | { readonly listing: readonly StyledLine[] }
  | { readonly note: StyledLine }
);

export interface FindingWithSourceLine {
  readonly severity: "error" | "warning";
  readonly text: string;
  readonly line?: number;
  /** The text of the document line that the finding refers to. */
  readonly source?: string;
}

export interface UiApplyPlan {
  readonly findings: readonly FindingWithSourceLine[];
  readonly listing: readonly StyledLine[];
  /** The reason why the plan cannot be applied as it is. */
  readonly blockedReason?: string;
  /** Present if a cluster file manages the node, or if that could not be checked. */
  readonly clusterFileWarning?: string;
  /** The plan's ID. Absent if there is nothing to apply. */
  readonly id?: string;
}

export interface UiApplyResult {
  readonly message: string;
  /** The operation's ID, if the change awaits confirmation. */
  readonly waits?: string;
}

export interface UiLogFeedLine {
  readonly at: string;
  readonly source: string;
  readonly level: string;
  readonly text: string;
  readonly tone?: TextTone;
}

export interface UiErrorBody {
  readonly problem: string;
}

/** The HTTP header that carries the session key, which a request needs in addition to the cookie. */
export const UI_SESSION_KEY_HEADER = "x-cctl-key";

type NodeRequest<More = unknown> = { readonly node: string } & More;

/**
 * All calls that the page can make, each sent as `POST /call/NAME`. `typed` is the node's name as the user typed it to
 * confirm.
 */
export interface UiRpcMethods {
  overview: { asks: { readonly isUrgent: boolean }; gets: UiOverview };
  view: { asks: NodeRequest<{ readonly view: NodeViewName }>; gets: readonly PageSection[] };
  units: { asks: NodeRequest; gets: readonly string[] };
  document: { asks: NodeRequest<{ readonly which: "running" | "previous" }>; gets: string };
  plan: {
    asks: NodeRequest<{ readonly document: string; readonly confirmWithin: string; readonly ownsPatch: boolean }>;
    gets: UiApplyPlan;
  };
  apply: { asks: NodeRequest<{ readonly plan: string; readonly typed: string }>; gets: UiApplyResult };
  keep: { asks: NodeRequest<{ readonly operation: string; readonly typed: string }>; gets: string };
  undo: { asks: NodeRequest<{ readonly operation: string }>; gets: string };
}

/**
 * The body of `POST /feed`, which responds with one `UiLogFeedLine` or `UiErrorBody` per line. An empty `unit` selects
 * all units.
 */
export type LogFeedRequest = NodeRequest<{ readonly of: "logs" | "events"; readonly unit: string }>;
