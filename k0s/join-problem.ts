/** A reason why a node cannot join its cluster, recognized in the k0s journal, with a hint on how to fix it. */

export interface JoinProblem {
  readonly code: string;
  readonly message: string;
  readonly hint: string;
  /** Set if the problem may be temporary. k0s joins by itself as soon as it is gone. */
  readonly isPassing?: true;
}

interface KnownProblem extends Omit<JoinProblem, "message"> {
  readonly says: RegExp;
  readonly message: string | ((found: readonly string[]) => string);
}

export const JOIN_TOKEN_REFUSED_MESSAGE = "the cluster refuses the join token (401): it has expired, or was revoked";
export const JOIN_TOKEN_REFUSED_HINT =
  "make a new one on a controller (`cctl join-token`), give it to this node in its document, and `cctl retry`; check its clock too";

export const JOIN_VERSION_HINT =
  "install this node with an image of the controllers' minor version; controllers are upgraded first, workers after them";

const NEW_TOKEN_HINT =
  "make a new one on a controller (`cctl join-token`) and give it to this node in its document, whole";

const KNOWN_PROBLEMS: readonly KnownProblem[] = [
  {
    code: "join-refused",
    // These are the messages of the Kubernetes client, the join API, and the API server when a kubelet requests its
    // certificate.
    says: /asked for the client to provide credentials|\b401 Unauthorized\b|\bstatus:? 401\b|: Unauthorized\b/,
    message: JOIN_TOKEN_REFUSED_MESSAGE,
    hint: JOIN_TOKEN_REFUSED_HINT,
  },
  {
    code: "join-untrusted",
    // The pattern requires a join context, because an image registry can cause the same certificate error.
    says: /(?:join|apiserver|bootstrap).*certificate signed by unknown authority/i,
    message: "the join token is of another cluster than the one that answers: its certificate is of another authority",
    hint: "make a new token on a controller of this cluster (`cctl join-token`); check where cluster.endpoint leads",
  },
  {
    code: "join-role",
    says: /wrong token type (\w+)-bootstrap, expected type: (\w+)-bootstrap/,
    message: ([, actual = "", wanted = ""]) =>
      `the join token is for a ${roleOf(actual)}, and this node is a ${roleOf(wanted)}`,
    hint: "make one for its role (`cctl join-token CONTROLLER --role controller`, or worker) and give it to this node",
  },
  {
    code: "join-damaged",
    says: /failed to decode (?:join )?token/,
    message: "the join token is damaged: k0s can't read it",
    hint: NEW_TOKEN_HINT,
  },
  {
    code: "join-damaged",
    says: /token file "[^"]*" is empty/,
    message: "the join token's file is empty",
    hint: NEW_TOKEN_HINT,
  },
  {
    code: "half-member",
    isPassing: true,
    says: /Peer URLs already exists/,
    message:
      "etcd has a member with this node's address already, and this node has no data of it: an earlier join was cut off",
    hint: "`cctl free-member CONTROLLER` on a controller in service lets go of what is unfinished; then this node joins by itself, or with `cctl retry` where it has given up",
  },
  {
    code: "member-joining",
    isPassing: true,
    says: /too many learner members in cluster/,
    message: "etcd takes one new controller at a time, and another one has begun to join and is not through",
    hint: "it goes on by itself when that one is; if its join was cut off, `cctl free-member CONTROLLER` on a controller in service lets go of it",
  },
  {
    code: "join-version",
    says: /worker-config-\S+-(\d+\.\d+)"? (?:is forbidden|not found)/,
    message: ([, minor = ""]) =>
      `the cluster has nothing for workers of Kubernetes ${minor}, which this node's k0s is: its controllers are of another minor version`,
    hint: JOIN_VERSION_HINT,
  },
  {
    code: "join-silent",
    isPassing: true,
    says: /failed to join existing cluster via (\S+): .*(?:context deadline exceeded|connection refused|no route to host)/,
    message: ([, server = ""]) => `the controller at ${server} does not answer`,
    hint: "look whether its k0s runs (`cctl status`); of two controllers, one that was emptied without leaving etcd stops the other as well",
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
): (JoinProblem & { readonly line: string }) | undefined {
  for (const line of journal.toReversed()) {
    if (before.includes(line)) continue;
    for (const { says, message, ...known } of KNOWN_PROBLEMS) {
      const found = says.exec(line);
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
