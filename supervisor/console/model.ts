/** Everything the screen shows, gathered by the main and drawn by the frame. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { EventRecord } from "../../state/model.ts";
import type { OtherBoard } from "../node/board-hold.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";

export interface ConsoleView {
  readonly version: string;
  readonly hostname: string;
  /** With prefix, loopback and link-local ones left out. */
  readonly addresses: readonly { readonly link: string; readonly address: string }[];
  /** Absent while the API does not answer; then `apiProblem` says so. */
  readonly node?: NodeAnswer;
  readonly apiProblem?: string;
  readonly enrolment?: Enrolment;
  readonly bootstrap?: BootstrapStatus;
  readonly boot?: BootFacts;
  readonly otherBoard?: OtherBoard;
  /** Oldest first. */
  readonly events: readonly EventRecord[];
}

/** What claims the node during this boot; gone once the node is claimed. */
export interface Enrolment {
  readonly code?: string;
  readonly fingerprint?: string;
}
