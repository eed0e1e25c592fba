/**
 * The network namespace of the contract tests with a real k0s. `k0s reset` deletes interfaces, and a controller with k0s's
 * default configuration contacts the internet. The whole test process enters it, because the tests connect to k0s.
 */
import { networkInterfaces } from "node:os";

const INTERFACE = "contract0";

/** The API server refuses a loopback address, so the namespace has a link and a default route that lead nowhere. */
const SETUP = `ip link set lo up
ip link add ${INTERFACE} up type veth peer name ${INTERFACE}-peer
ip link set ${INTERFACE}-peer up
ip address add 192.0.2.1/24 dev ${INTERFACE}
ip route add default via 192.0.2.2
exec "$@"`;

/** An argv prefix that runs a command in a new namespace. */
export const ENTER_CONTRACT_NETWORK: readonly string[] = ["unshare", "--net", "sh", "-ec", SETUP, "-"];

/** Throws if this process can see an interface of the host. */
export function checkContractNetwork(): void {
  const foreign = Object.keys(networkInterfaces()).find((name) => name !== "lo" && !name.startsWith(INTERFACE));
  if (foreign !== undefined)
    throw new Error(
      `a real k0s must not run as root in the network of ${foreign}; run it with ./dev test test/contract/`,
    );
}
