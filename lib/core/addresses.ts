/**
 * The node's IP addresses as recorded when it entered service or was moved. They are never derived again when files are
 * regenerated, and have no prefix length. Source: k0s facts, "first public address" and node-ip.
 */
export interface RecordedNodeIps {
  /** The value of `spec.api.address` in k0s.yaml. */
  readonly apiAddress?: string;
  /** The value of `spec.storage.etcd.peerAddress` in k0s.yaml. */
  readonly peerAddress?: string;
  /** The value of the kubelet's `--node-ip` flag. */
  readonly nodeIp?: string;
  /** The second `--node-ip` address in a dual-stack cluster, from the other IP family. */
  readonly secondNodeIp?: string;
  readonly unicastSourceIp?: string;
}
