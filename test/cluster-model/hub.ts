/** Sites of the model that share one store, one hub, and all of their names and LAN addresses. */
import { type Cluster, type Machine, addMachine, createCluster } from "./cluster.ts";
import { type ChooseFault, type Destination, type ProcessResult, createSite, runProcess } from "./process.ts";

const HUB = {
  endpoint: "hub.example.net:51820",
  publicKey: Buffer.alloc(32, 1).toString("base64"),
  operators: ["10.200.0.0/24"],
};

export interface Shop {
  readonly cluster: Cluster;
  readonly machines: readonly [controller: Machine, worker: Machine];
  /** The cluster file, which is written before each command. */
  readonly file: { all: object; mesh?: object; hub?: object | undefined; machines: object[] };
  readonly run: (command: string, chooseFault?: ChooseFault) => Promise<ProcessResult>;
  readonly apply: (flags?: string, chooseFault?: ChooseFault) => Promise<ProcessResult>;
}

export type HubModel = Awaited<ReturnType<typeof createHubModel>>;

export async function createHubModel() {
  const site = await createSite();
  const shops: Shop[] = [];
  /** The public key of each peer of the hub, by its allowed range. */
  const peers = new Map<string, string>();
  let visited: Shop | undefined;

  function route(host: string): Destination | undefined {
    const isPeer = ({ hubKey, written, stored }: Machine): boolean =>
      hubKey !== undefined &&
      peers.get(`${host}/32`) === hubKey &&
      (written ?? stored)?.document.wireguard.some(({ address }) => address.includes(`${host}/32`)) === true;
    return shops
      .flatMap(({ cluster }) => cluster.machines.map((machine) => ({ cluster, machine })))
      .find(({ cluster, machine }) => isPeer(machine) || (cluster === visited?.cluster && machine.host === host));
  }

  /** The operator confirms the fingerprint of each new machine at its console. */
  const cctl = (line: string, chooseFault?: ChooseFault): Promise<ProcessResult> =>
    runProcess({ ...site, route, answers: ["yes", "yes"] }, line, chooseFault);

  /** Adds a site with blank machines and the network 10.200.N.0/24, and connects the operator to its LAN. */
  function addShop(): Shop {
    const number = shops.length + 1;
    const cluster = { ...createCluster(), time: site.cluster.time, keyCount: number * 1000 };
    const machines = [addMachine(cluster, "m1"), addMachine(cluster, "m2")] as const;
    const file = {
      all: { cluster: { name: "shop", endpoint: machines[0].host } },
      hub: { ...HUB, network: `10.200.${number}.0/24` },
      machines: machines.map(({ name, host }, at) => ({
        name,
        role: at === 0 ? "controller" : "worker",
        address: host,
      })),
    };
    const run: Shop["run"] = (command, chooseFault) => {
      site.operator.put("cluster.yaml", JSON.stringify(file));
      return cctl(`${command} -f cluster.yaml`, chooseFault);
    };
    const apply: Shop["apply"] = (flags = "", chooseFault) => run(`cluster apply --yes ${flags}`.trim(), chooseFault);
    visited = { cluster, machines, file, run, apply };
    shops.push(visited);
    return visited;
  }

  return {
    operator: site.operator,
    peers,
    cctl,
    addShop,
    /** Connects the operator to the LAN of this site, or of none. */
    visit: (shop: Shop | undefined): void => void (visited = shop),
    /** Gives the hub the peers that a command has printed. */
    addPeers({ output }: ProcessResult): void {
      for (const [, key = "", range = ""] of output.matchAll(/^PublicKey = (.*)\nAllowedIPs = (.*)$/gm))
        peers.set(range, key);
    },
  };
}
