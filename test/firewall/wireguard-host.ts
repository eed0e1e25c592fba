/** Gives a host of a test LAN a WireGuard interface, with wireguard-go because not every kernel has WireGuard. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runProgramOrThrow, startBackgroundProcess } from "../../sandbox/container/process.ts";
import { until } from "../../sandbox/until.ts";
import { deriveWireguardPublicKey, wireguardPrivateKeyFromBytes } from "../../wireguard/key.ts";
import { type NamespacePrefix, runIpCommands, type TestLan } from "../netboot/lan.ts";
import { seededBytes } from "../support/seed.ts";

export interface WireguardHost {
  readonly enter: NamespacePrefix;
  /** The interface's name. It is unique on the machine, because wireguard-go names its control socket after it. */
  readonly name: string;
  readonly publicKey: string;
  setPeer(publicKey: string, ...settings: readonly string[]): Promise<unknown>;
  stop(): Promise<unknown>;
}

let count = 0;

/** The interface listens on port 51820. */
export async function startWireguard(
  { directory }: TestLan,
  enter: NamespacePrefix,
  addresses: readonly string[],
): Promise<WireguardHost> {
  const name = `wg${process.pid}-${(count += 1)}`;
  const [key, keyPath] = [wireguardPrivateKeyFromBytes(seededBytes(32)), join(directory, `${name}.key`)];
  writeFileSync(keyPath, key, { mode: 0o600 });
  const child = startBackgroundProcess([...enter, "wireguard-go", "-f", name], join(directory, `${name}.log`), false);
  await until(`interface ${name}`, async () => existsSync(`/run/wireguard/${name}.sock`));
  const set = (...words: readonly string[]): Promise<string> =>
    runProgramOrThrow([...enter, "wg", "set", name, ...words]);
  await set("private-key", keyPath, "listen-port", "51820");
  await runIpCommands(enter, [...addresses.map((cidr) => `address add ${cidr} dev ${name}`), `link set ${name} up`]);
  return {
    enter,
    name,
    publicKey: deriveWireguardPublicKey(key) ?? "",
    setPeer: (publicKey, ...settings) => set("peer", publicKey, ...settings),
    stop() {
      child.kill();
      return child.exited;
    },
  };
}
