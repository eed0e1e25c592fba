/** A request that the console sends to the node's own API over the Unix socket. */
export interface ConsoleApiRequest {
  readonly method: "GET" | "POST" | "PUT";
  readonly path: string;
  readonly body?: unknown;
  readonly ifMatch?: string;
  /**
   * Set for a long-running request. The console does not wait for it to finish, because the status screen shows its
   * steps.
   */
  readonly isLong?: true;
}
