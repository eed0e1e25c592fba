/** The requests and responses of the model's node API. */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { Target } from "./operations.ts";
import type { K0sConsent } from "../../lib/bundle/k0s-change.ts";

export interface ModelRequest<Body = unknown> extends Target {
  readonly body: Body;
  readonly query: URLSearchParams;
  readonly isDryRun: boolean;
  /** The ID of the operation or the name of the backup in the path. */
  readonly id: string;
  readonly etag: string | undefined;
  readonly k0sConsent: K0sConsent | undefined;
  /** Sends one line of a stream. Returns false once the client has gone. */
  readonly sendLine: ((line: object) => boolean) | undefined;
}

export interface Reply {
  readonly status: number;
  readonly json: object;
  /** The body of a download. */
  readonly bytes?: Uint8Array;
}

export const reply = <Json extends object>(json: Json, status = 200): Reply => ({ status, json });

export const refuse = (reason: ErrorCode, error: string, status = 409): Reply => ({ status, json: { reason, error } });
