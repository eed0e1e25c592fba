// budget: 1800 s
/** Tests the life cycle of a cluster of three controllers and a worker. Each test continues from the previous one. */
import { afterAll } from "bun:test";
import { sequence } from "../support/sequence.ts";
import * as clusterWide from "./ha-cluster/cluster-wide.ts";
import * as commands from "./ha-cluster/commands.ts";
import { type Fleet, openFleet } from "./ha-cluster/fleet.ts";
import * as founding from "./ha-cluster/founding.ts";
import * as membership from "./ha-cluster/membership.ts";
import * as virtualIp from "./ha-cluster/virtual-ip.ts";
import { IN_SERVICE_MS } from "../../sandbox/container/cluster.ts";

const fleet = await openFleet();
afterAll(() => fleet.close(), IN_SERVICE_MS);
const next = sequence(IN_SERVICE_MS);
const step = (name: string, run: (fleet: Fleet) => Promise<void>): void => next(name, () => run(fleet));

step("the first controller comes into service while the others wait for their tokens", founding.joinersWaitForTokens);
step("a controller and a worker join once their tokens exist", founding.joinersJoin);
step("a third controller joins despite power cuts, and pods lose no packet", founding.thirdControllerJoins);
step("the cluster-wide part of k0s.yaml is identical on all controllers", founding.controllersShareConfig);
step("every node reports its role, its cluster and that it is healthy", founding.everyNodeIsHealthy);
step("exactly one controller holds the virtual IP, and reports that", virtualIp.oneControllerHoldsAddress);

step("the kubeconfig points at the virtual IP, which the certificate names", commands.kubeconfigUsesVirtualIp);
step("only controllers issue join tokens, and the audit log omits them", commands.controllersIssueTokens);
step("any controller cordons a worker, but none lifts somebody else's cordon", commands.workerIsCordoned);
step("a drain names the budget that blocks it, and waits", commands.drainRespectsBudget);

step("an add-on is refused unless all controllers are named and reachable", clusterWide.partialApplyIsRefused);
step("an add-on is applied to all controllers, and applying it again changes nothing", clusterWide.addonIsApplied);
step("no controller hands over the CNI by itself; each names the command", clusterWide.handoverWaitsForCommand);
step("the CNI is handed over one controller at a time, the leader last", clusterWide.cniIsHandedOver);
step("the add-on and GitOps's changes stay while each controller leads", clusterWide.changesSurviveEveryLeader);

step("a worker or controller with a member's name is refused before any change", membership.takenNamesAreRefused);
step("the VRRP password is rotated while a client uses the virtual IP", virtualIp.passwordRotates);

// These tests come late because a cluster has no leader for a minute after its leader dies.
step("the virtual IP moves when its holder loses its link, and does not flap", virtualIp.addressSurvivesLinkLoss);
step("the virtual IP moves when its holder loses power, and does not flap", virtualIp.addressSurvivesPowerCut);
step("a reinstalled founder is refused before any change", membership.reinstalledFounderIsRefused);
step("a controller that is reset leaves etcd, and the rest keep the virtual IP", membership.resetControllerLeaves);
