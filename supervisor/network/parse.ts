/** Parses the output of `resolvectl dns` into the DNS servers by interface. A long list continues on indented lines. */
export const parseLinkDnsServers = (text: string): ReadonlyMap<string, readonly string[]> =>
  new Map(
    [...text.matchAll(/^Link \d+ \((.+)\):(.*(?:\n .*)*)/gm)].map(([, name = "", servers = ""]) => [
      name,
      servers.match(/\S+/g) ?? [],
    ]),
  );
