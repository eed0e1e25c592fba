// budget: 1500 s
/** Tests that `cctl cluster apply` can be run again after it was killed. */
import { describeSite } from "./cluster-file/describe-site.ts";
import * as kills from "./cluster-file/kills.ts";

describeSite("when cctl is killed, the same command", {
  "finishes creating the cluster after 12 kills": kills.expectKilledBringUpFinishes,
  "finishes adding a worker after 3 kills": kills.expectWorkerAdded,
  "finishes adding an add-on after 5 kills": kills.expectAddonAdded,
});
