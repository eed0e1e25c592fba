/**
 * Provides the control plane's virtual IP by running the real keepalived with the configuration that k0s would write.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import type { SimClusterConfig } from "./config.ts";
import {
  valueAtPath,
  findNicByMac,
  findDefaultRouteNic,
  listAtPath,
  numberAtPath,
  stringAtPath,
} from "./config-values.ts";
import { writeSimLog, resolveUnderSimRoot, getSimRootDirectory } from "./simulator.ts";

export function renderSimKeepalivedConfig(config: SimClusterConfig): string {
  const cplb = valueAtPath(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived");
  const blocks = listAtPath(cplb, "vrrpInstances").map((instance, index) => {
    const configured = stringAtPath(instance, "interface");
    const nic = configured === "" ? findDefaultRouteNic() : (findNicByMac(configured) ?? configured);
    const peers = listAtPath(instance, "unicastPeers").map(String);
    const unicast =
      peers.length === 0
        ? ""
        : `  unicast_src_ip ${stringAtPath(instance, "unicastSourceIP")}\n  unicast_peer {\n${peers.map((peer) => `    ${peer}\n`).join("")}  }\n`;
    return `vrrp_instance k0s-vip-${index} {
  state BACKUP
  interface ${nic ?? ""}
  virtual_router_id ${numberAtPath(instance, 51 + index, "virtualRouterID")}
  priority 200
  advert_int ${numberAtPath(instance, 1, "advertIntervalSeconds")}
${unicast}  authentication {
    auth_type PASS
    auth_pass ${stringAtPath(instance, "authPass")}
  }
  virtual_ipaddress {
${listAtPath(instance, "virtualIPs")
  .map((address) => `    ${String(address)}\n`)
  .join("")}  }
}
`;
  });
  // k0s creates no keepalived user, so keepalived runs as root.
  return `global_defs {\n  script_user root\n}\n${blocks.join("")}`;
}

export function startSimKeepalived(config: SimClusterConfig): { readonly stop: () => void } | undefined {
  const cplb = valueAtPath(config, "spec", "network", "controlPlaneLoadBalancing");
  if (valueAtPath(cplb, "enabled") !== true) return undefined;
  if (listAtPath(cplb, "keepalived", "vrrpInstances").length === 0) {
    writeSimLog("warning", "no VRRP instances are configured", "CPLB");
    return undefined;
  }
  const path = resolveUnderSimRoot("/run/k0s/keepalived.conf");
  mkdirSync(resolveUnderSimRoot("/run/k0s"), { recursive: true });
  writeFileSync(path, renderSimKeepalivedConfig(config), { mode: 0o600 });
  // With a different root directory, this is a developer's machine, whose network interfaces must not be touched.
  if (getSimRootDirectory() !== "") return undefined;
  const program = Bun.which("keepalived", { PATH: `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin` });
  if (program === null) {
    writeSimLog("error", "keepalived is not installed, the virtual address stays down", "CPLB");
    return undefined;
  }
  const argv = [program, "--dont-fork", "--use-file", path, "--no-syslog", "--log-console"];
  let shouldRun = true;
  let child: Bun.Subprocess | undefined;
  const start = (): void => {
    child = Bun.spawn([...argv, "--pid", resolveUnderSimRoot("/run/k0s/keepalived.pid")], {
      stdout: "inherit",
      stderr: "inherit",
    });
    writeSimLog("info", `started keepalived, pid ${child.pid}`, "CPLB");
    void child.exited.then(async (code) => {
      if (!shouldRun) return;
      writeSimLog("warning", `keepalived exited with ${code}, restarting`, "CPLB");
      await Bun.sleep(5000);
      if (shouldRun) start();
    });
  };
  start();
  return {
    stop: () => {
      shouldRun = false;
      child?.kill("SIGTERM");
    },
  };
}
