// budget: 1500 s
/**
 * Tests what happens at power-off to processes in the pods' cgroups, which needs cgroup v2. The simulator has no
 * containerd, so k0s/pods/stop.test.ts tests hooks and each pod's own grace period.
 */
import { afterAll, expect, test } from "bun:test";
import { QEMU_HOST_ADDRESS } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { startTestHttpServer } from "./harness/http.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";

const TIMEOUT_MS = 600_000;

const image = await getTestImage();
const server = startTestHttpServer({ respond: () => new Response("") });
afterAll(() => server.stop());

/** `pod NAME ON_TERM` starts a process in a pod's cgroup. `report WORD` sends a request to the test's server. */
const START_PODS = `
cat >/run/pod <<'END'
report() { exec 3<>/dev/tcp/${QEMU_HOST_ADDRESS}/${server.port} && printf 'GET /%s HTTP/1.0\\r\\nHost: test\\r\\n\\r\\n' "$1" >&3 && read -r _ <&3; }
trap "$2" TERM
mkdir -p /sys/fs/cgroup/kubepods/$1 && echo $$ >/sys/fs/cgroup/kubepods/$1/cgroup.procs
touch /run/pod-$1
while :; do sleep 1; done
END
pod() { setsid bash /run/pod "$@" </dev/null >/dev/null 2>&1 & until [ -e /run/pod-$1 ]; do sleep 0.2; done; }
pod slow 'sleep 22; report finished; grep -q ":1D13 .* 0A " /proc/net/tcp /proc/net/tcp6 && report api-is-up; exit'
pod stubborn 'report ignored'
systemd-run --quiet --unit=witness -p DefaultDependencies=no -p Conflicts=shutdown.target -p RemainAfterExit=yes \\
  -p After=network.target -p 'Before=corium-pods.service shutdown.target' \\
  -p 'ExecStop=bash /run/witness' true
{ head -n 1 /run/pod; echo 'report "$(head -n 1 /sys/fs/cgroup/kubepods/cgroup.events | tr " " -)"'; } >/run/witness`;

test(
  "at power-off a slow pod finishes while the network and the API are up, and one that ignores SIGTERM is killed",
  () =>
    withVm({ name: "shutdown", memoryMiB: 1536, ...prepareDirectLiveBoot(image) }, async (vm) => {
      await vm.console.expect(/claim with:/, TIMEOUT_MS);
      await vm.shell.waitReady(TIMEOUT_MS);
      await vm.shell.must("until systemctl -q is-active corium-pods.service; do sleep 1; done", TIMEOUT_MS);
      await vm.shell.must(START_PODS, TIMEOUT_MS);
      await vm.shell.must("systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl poweroff");
      await vm.waitExit(TIMEOUT_MS);
      expect(server.requests).toEqual(["GET /ignored", "GET /finished", "GET /api-is-up", "GET /populated-0"]);
    }),
  2 * TIMEOUT_MS,
);
