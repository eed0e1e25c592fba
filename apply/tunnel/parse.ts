/** Finds the other machines of a cluster among a node's TCP connections. */

/** Only other nodes connect to BGP, etcd and konnectivity. Operators also connect to the API server and the kubelet. */
const INCOMING_PORTS = new Set(["179", "2380", "8132"]);
const OUTGOING_PORTS = new Set([...INCOMING_PORTS, "6443", "9443", "10250"]);

/** Parses `ss --no-header --tcp --numeric`, whose last two columns are the local and the remote end. */
export function parseClusterPeerAddresses(output: string): readonly string[] {
  return [...output.matchAll(/:(\d+) +\[?(?:::ffff:)?([\da-f.:]+)\]?:(\d+) *$/gm)].flatMap(
    ([, localPort = "", address = "", remotePort = ""]) =>
      INCOMING_PORTS.has(localPort) || OUTGOING_PORTS.has(remotePort) ? address : [],
  );
}
