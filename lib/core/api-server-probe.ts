/** The port through which cctl checks that a kubeconfig reaches a Kubernetes API server. */
import type { AppError } from "./app-error.ts";
import type { Result } from "./result.ts";
import type { Secret } from "./secret.ts";

/** The fields of a kubeconfig that say how to reach the API server. */
export interface ApiServerRoute {
  readonly server: string;
  readonly tlsServerName?: string;
  /** An http, https or socks5 URL, which may contain a password. */
  readonly proxyUrl?: Secret;
}

export interface ApiServerCredentials {
  /** The client certificate and its key, in PEM. */
  readonly identity?: { readonly certificate: string; readonly key: Secret };
  readonly token?: Secret;
}

export interface ApiServerProbeRequest extends ApiServerRoute, ApiServerCredentials {
  /** The only CA that is trusted, in PEM. */
  readonly authority: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Succeeds if the API server accepts the credentials and is ready. An error's message gives only the reason. */
export type ApiServerProbe = (request: ApiServerProbeRequest) => Promise<Result<void, AppError>>;
