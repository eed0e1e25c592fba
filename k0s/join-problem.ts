/** A reason why a node cannot join its cluster, recognized in the k0s journal, with a hint on how to fix it. */
import type { ErrorCode } from "../lib/core/error-code.ts";

export interface ClusterJoinProblem {
  readonly code: ErrorCode;
  readonly message: string;
  readonly hint: string;
  /** Set if the problem may be temporary. k0s joins by itself as soon as it is gone. */
  readonly isTransient?: true;
}

interface KnownProblem extends Omit<ClusterJoinProblem, "message"> {
  readonly pattern: RegExp;
  readonly message: string | ((found: readonly string[]) => string);
}

export const JOIN_TOKEN_REFUSED_MESSAGE = "the cluster rejected the join token (401): it has expired or was revoked";
export const JOIN_TOKEN_REFUSED_HINT =
  "create a new token on a controller (`cctl join-token`), put it in this node's document, and run `cctl retry`; also check this node's clock";

export const JOIN_VERSION_HINT =
  "install this node from an image with the controllers' Kubernetes minor version; upgrade controllers first, then workers";

const NEW_TOKEN_HINT =
  "create a new token on a controller (`cctl join-token`) and put the complete token in this node's document";

const KNOWN_PROBLEMS: readonly KnownProblem[] = [
  {
    code: "join-refused",
    // These are the messages of the Kubernetes client, the join API, and the API server when a kubelet requests its
    // certificate.
    pattern: /asked for the client to provide credentials|\b401 Unauthorized\b|\bstatus:? 401\b|: Unauthorized\b/,
    message: JOIN_TOKEN_REFUSED_MESSAGE,
    hint: JOIN_TOKEN_REFUSED_HINT,
  },
  {
    code: "join-untrusted",
    // The pattern requires a join context, because an image registry can cause the same certificate error.
    pattern: /(?:join|apiserver|bootstrap).*certificate signed by unknown authority/i,
    message: "the join token belongs to a different cluster: the server's certificate is signed by another CA",
    hint: "create a new token on a controller of this cluster (`cctl join-token`); check where cluster.endpoint points",
  },
  {
    code: "join-role",
    pattern: /wrong token type (\w+)-bootstrap, expected type: (\w+)-bootstrap/,
    message: ([, actual = "", wanted = ""]) =>
      `the join token is for a ${roleOf(actual)}, but this node is a ${roleOf(wanted)}`,
    hint: "create a token for this node's role (`cctl join-token CONTROLLER --role controller`, or worker) and give it to this node",
  },
  {
    code: "join-damaged",
    pattern: /failed to decode (?:join )?token/,
    message: "the join token is damaged: k0s cannot decode it",
    hint: NEW_TOKEN_HINT,
  },
  {
    code: "join-damaged",
    pattern: /token file "[^"]*" is empty/,
    message: "the join token file is empty",
    hint: NEW_TOKEN_HINT,
  },
  {
    code: "half-member",
    isTransient: true,
    pattern: /Peer URLs already exists/,
    message:
      "etcd already has a member with this node's address, but this node has no etcd data: an earlier join was interrupted",
    hint: "run `cctl remove-unfinished-member CONTROLLER` on a running controller to remove the half-joined member; this node then joins automatically, or after `cctl retry` if it has given up",
  },
  {
    code: "member-joining",
    isTransient: true,
    pattern: /too many learner members in cluster/,
    message: "another controller is still joining, and etcd accepts only one new controller at a time",
    hint: "this node continues automatically when the other has joined; if that join was interrupted, run `cctl remove-unfinished-member CONTROLLER` on a running controller to remove it",
  },
  {
    code: "join-version",
    pattern: /worker-config-\S+-(\d+\.\d+)"? (?:is forbidden|not found)/,
    message: ([, minor = ""]) =>
      `the cluster has no worker configuration for this node's Kubernetes ${minor}: the controllers run a different minor version`,
    hint: JOIN_VERSION_HINT,
  },
  {
    code: "join-silent",
    isTransient: true,
    pattern:
      /failed to join existing cluster via (\S+): .*(?:context deadline exceeded|connection refused|no route to host)/,
    message: ([, server = ""]) => `the controller at ${server} is not responding`,
    hint: "check that k0s is running on it (`cctl status`); with two controllers, wiping one without removing it from etcd also stops the other",
  },
];

const roleOf = (type: string): string => (type === "kubelet" ? "worker" : type);

/**
 * Finds the latest known join problem in the k0s journal. The lines in `before` are ignored: they predate this wait and
 * may be about an earlier token.
 */
export function findJoinProblem(
  journal: readonly string[],
  before: readonly string[] = [],
): (ClusterJoinProblem & { readonly line: string }) | undefined {
  for (const line of journal.toReversed()) {
    if (before.includes(line)) continue;
    for (const { pattern, message, ...known } of KNOWN_PROBLEMS) {
      const found = pattern.exec(line);
      if (found === null) continue;
      return { ...known, message: typeof message === "string" ? message : message(found), line };
    }
  }
  return undefined;
}

/** Returns an explanation and a hint for a known k0s join error, or the original message for any other. */
export function explainJoinError(k0sMessage: string): string {
  const problem = findJoinProblem([k0sMessage]);
  return problem === undefined ? k0sMessage : `${problem.message}; ${problem.hint}`;
}
