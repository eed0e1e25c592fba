/** Gives a site the settings that `cctl cluster init` writes, and checks what they leave open on its nodes. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import type { SharedBlocks } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { onEachNode, waitForStatus } from "./site.ts";

/** The site has its own addresses, and a container has no disk to install on. It has no bucket either. */
const SITE_FIELDS = new Set(["cluster", "ha", "install"]);

export async function readGeneratedBlocks({ lab }: LifeSite): Promise<Required<SharedBlocks>> {
  const text = await runCctlOrThrow(lab.operator, ["cluster", "init", "--output-file", "-"]);
  const file = parse(text) as Required<SharedBlocks>;
  const withoutSiteFields = (block: object): object =>
    Object.fromEntries(Object.entries(block).filter(([field]) => !SITE_FIELDS.has(field)));
  return {
    all: { ...withoutSiteFields(file.all), backup: { enabled: false } },
    controllers: withoutSiteFields(file.controllers),
    workers: file.workers,
  };
}

export const expectFirewallsLoaded = (site: LifeSite): Promise<void> =>
  onEachNode(site, (node) =>
    waitForStatus(site, node, ({ firewall }) => expect(firewall).toEqual({ enabled: true, state: "loaded" })),
  );

/** Lists the ports in one section of the ports page, such as `tcp 7443`. */
function listDocumentedPorts(heading: string): readonly string[] {
  const page = readFileSync(join(import.meta.dir, "../../../docs/reference/ports.md"), "utf8");
  const section = page.split("\n## ").find((text) => text.startsWith(heading)) ?? "";
  return [...section.matchAll(/^\| (TCP|UDP|TCP and UDP) (\d[\d, ]*)/gm)].flatMap(([, protocols = "", ports = ""]) =>
    protocols
      .split(" and ")
      .flatMap((protocol) => ports.match(/\d+/g)?.map((port) => `${protocol.toLowerCase()} ${port}`) ?? []),
  );
}

function isDocumented(listener: string): boolean {
  const [protocol = "", , , , local = ""] = listener.split(/\s+/);
  const [address, port] = [local.slice(0, local.lastIndexOf(":")), local.slice(local.lastIndexOf(":") + 1)];
  const isLoopback = /^(?:127\.|\[::1\])/.test(address);
  // These two programs choose random ports.
  if (isLoopback && /\(\("(?:containerd|k0s)",/.test(listener)) return true;
  const headings = ["Incoming", "Closed by the firewall", ...(isLoopback ? ["Loopback"] : [])];
  return headings.flatMap(listDocumentedPorts).includes(`${protocol} ${port}`);
}

export const expectOnlyDocumentedPorts = (site: LifeSite): Promise<void> =>
  onEachNode(site, async ({ name, shell }) => {
    const listeners = (await shell.must("ss --no-header -tulpn")).trim().split("\n");
    expect(listeners).toContainEqual(expect.stringContaining(":10250 "));
    expect([name, listeners.filter((listener) => !isDocumented(listener))]).toEqual([name, []]);
  });

export async function expectNoAutopilot(site: LifeSite): Promise<void> {
  const controller = site.node(site.file.machines[0]?.name ?? "");
  expect(await controller.kubectl(["get", "clusterrolebindings,crds", "-o", "name"])).not.toContain("autopilot");
}
