/** The health of etcd, as one controller sees it. */

export interface EtcdAnswer {
  /** The voting members of the etcd cluster. */
  readonly members: readonly {
    readonly name: string;
    readonly address: string;
    /** False once the member has not responded to this controller for 30 seconds. */
    readonly up: boolean;
    /** The time since which the member has not responded. Absent while the member is up. */
    readonly downSince?: string;
  }[];
  /** How many members must be up for Kubernetes to work. */
  readonly quorum: number;
  /** How many more members may fail; negative when the quorum is lost. */
  readonly quorumMargin: number;
}
