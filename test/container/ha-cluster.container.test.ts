// budget: 2400 s
/** Tests the life cycle of a cluster of three controllers and a worker. Each test continues from the previous one. */
import { afterAll } from "bun:test";
import { createTestSequence } from "../support/sequence.ts";
import * as clusterWide from "./ha-cluster/cluster-wide.ts";
import * as commands from "./ha-cluster/commands.ts";
import { type HaFleet, openHaFleet } from "./ha-cluster/fleet.ts";
import * as founding from "./ha-cluster/formation.ts";
import * as membership from "./ha-cluster/membership.ts";
import * as virtualIp from "./ha-cluster/virtual-ip.ts";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";

const fleet = await openHaFleet();
afterAll(() => fleet.close(), FIRST_BOOT_TIMEOUT_MS);
const next = createTestSequence(FIRST_BOOT_TIMEOUT_MS);
const step = (name: string, run: (fleet: HaFleet) => Promise<void>): void => next(name, () => run(fleet));

step(
  "the first controller comes into service while the others wait for their tokens",
  founding.expectJoinersWaitForTokens,
);
step("a controller and a worker join once their tokens exist", founding.expectNodesJoinWithTokens);
step("a third controller joins despite power cuts, and pods lose no packet", founding.expectThirdControllerJoins);
step("the cluster-wide part of k0s.yaml is identical on all controllers", founding.expectControllersShareConfig);
step("every node reports its role, its cluster and that it is healthy", founding.expectEveryNodeHealthy);
step("exactly one controller holds the virtual IP, and reports that", virtualIp.expectSingleVipHolder);

step("the kubeconfig points at the virtual IP, which the certificate names", commands.expectKubeconfigUsesVirtualIp);
step("only controllers issue join tokens, and the audit log omits them", commands.expectOnlyControllersIssueTokens);
step("any controller cordons a worker, but none lifts somebody else's cordon", commands.expectWorkerCordonWorks);
step("a drain names the budget that blocks it, and waits", commands.expectDrainRespectsBudget);

step("an add-on is refused unless all controllers are named and reachable", clusterWide.expectPartialApplyRefused);
step("an add-on is applied to all controllers, and applying it again changes nothing", clusterWide.expectAddonApplied);
step("no controller hands over the CNI by itself; each names the command", clusterWide.expectHandoverWaitsForCommand);
step("the CNI is handed over one controller at a time, the leader last", clusterWide.expectCniHandedOver);
step("the add-on and GitOps's changes stay while each controller leads", clusterWide.expectChangesSurviveEveryLeader);

step(
  "a worker or controller with a member's name is refused before any change",
  membership.expectDuplicateNamesRefused,
);
step("the VRRP password is rotated while a client uses the virtual IP", virtualIp.expectVrrpPasswordRotates);

// These tests come late because a cluster has no leader for a minute after its leader dies.
step("the virtual IP moves when its holder loses its link, and does not flap", virtualIp.expectVipSurvivesLinkLoss);
step("the virtual IP moves when its holder loses power, and does not flap", virtualIp.expectVipSurvivesPowerLoss);
step("a reinstalled founder is refused before any change", membership.expectReinstalledFirstControllerRefused);
step(
  "a controller that is reset leaves etcd, and the rest keep the virtual IP",
  membership.expectResetControllerLeavesEtcd,
);
