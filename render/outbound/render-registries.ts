/**
 * Renders `registries` for containerd, which reads the directory's location once and the `hosts.toml` of an image's
 * host at every pull.
 */
import type { Document, RegistrySpec } from "../../config/document.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { renderBasicAuthPlaceholder, registryHostsFilePath, REGISTRY_CONFIG_DIRECTORY } from "./passwords.ts";
import { GENERATED_FILE_HEADER } from "./render.ts";

/** k0s watches this directory and restarts containerd when a file is added or removed. Pods keep running. */
export const CONTAINERD_REGISTRIES_DROP_IN = "/etc/k0s/containerd.d/corium-registries.toml";

/** k0s's pre-flight check accepts only drop-ins of version 3. */
const DROP_IN_CONTENT = `${GENERATED_FILE_HEADER}
version = 3

[plugins."io.containerd.cri.v1.images".registry]
config_path = "${REGISTRY_CONFIG_DIRECTORY}"
`;

const caFile = (host: string): string => `${REGISTRY_CONFIG_DIRECTORY}/${host}/ca.pem`;

export const registryServerUrl = (host: string): string =>
  `https://${host === "docker.io" ? "registry-1.docker.io" : host}`;

export function renderRegistryFiles({ registries = [] }: Document): readonly RenderedFile[] {
  if (registries.length === 0) return [];
  const byHost = new Map(registries.map((registry) => [registry.host, registry]));
  return [
    { path: CONTAINERD_REGISTRIES_DROP_IN, mode: 0o644, content: DROP_IN_CONTENT },
    ...registries.flatMap((registry) => [
      ...(registry.ca === undefined ? [] : [{ path: caFile(registry.host), mode: 0o644, content: registry.ca }]),
      { path: registryHostsFilePath(registry.host), mode: 0o600, content: renderHostsToml(registry, byHost) },
    ]),
  ];
}

function renderHostsToml(registry: RegistrySpec, byHost: ReadonlyMap<string, RegistrySpec>): string {
  const { host, mirrors = [] } = registry;
  const tables = mirrors.flatMap((mirror) => {
    const url = new URL(mirror);
    const mirrorRegistry = byHost.get(url.host) ?? byHost.get(`${url.host}:443`);
    return [
      "",
      `[host."${mirror}"]`,
      'capabilities = ["pull", "resolve"]',
      ...(url.pathname.startsWith("/v2/") ? ["override_path = true"] : []),
      ...(url.protocol === "https:" && mirrorRegistry !== undefined ? renderAccessLines(mirrorRegistry) : []),
    ];
  });
  // containerd 1 ignores a file that has no `host` table.
  return [
    GENERATED_FILE_HEADER,
    `server = "${registryServerUrl(host)}"`,
    ...renderAccessLines(registry),
    "",
    "[host]",
    ...tables,
    "",
  ].join("\n");
}

/** A header is the only way to give containerd a password that it rereads at every pull. */
const renderAccessLines = (registry: RegistrySpec): readonly string[] => [
  ...(registry.ca === undefined ? [] : [`ca = "${caFile(registry.host)}"`]),
  ...(registry.user === undefined
    ? []
    : [`header.Authorization = "Basic ${renderBasicAuthPlaceholder(`registries[${registry.host}]`, registry)}"`]),
];

/** Before 1.36, k0s has containerd 1, which can't read these files. */
export const k0sSupportsRegistryConfig = (k0sVersion: string): boolean =>
  Number(/^v1\.(\d+)\./.exec(k0sVersion)?.[1] ?? Infinity) >= 36;
