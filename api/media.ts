export interface MediaProofBody {
  readonly nonce: string;
}

/** The response of a node that booted from media that cctl made. */
export interface MediaProofAnswer {
  /**
   * HMAC-SHA-256 with the media key, in hexadecimal, of three lines without a final line feed: `corium media proof`, the
   * fingerprint of the node's TLS certificate, and the nonce.
   */
  readonly proof: string;
}
