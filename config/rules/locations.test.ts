import { SAMPLE_WIREGUARD_KEY, type RuleCase, testRuleCases } from "../../test/support/rule-cases.ts";

const warnsAbout = (path: string, block: string): RuleCase => [
  `warns about a link-local address in ${path}`,
  `role: single\n${block}`,
  `link-local ${path}`,
];

testRuleCases([
  warnsAbout("dns.servers[1]", 'dns: {servers: [192.0.2.53, "fe80::1"]}'),
  warnsAbout("time.servers[0]", 'time: {servers: ["FE80::1"]}'),
  warnsAbout("cluster.endpoint", 'cluster: {endpoint: "fe80::1"}'),
  warnsAbout("proxy.https", 'proxy: {https: "http://[fe80::1]:3128"}'),
  warnsAbout("logs.upload", 'logs: {upload: "https://[fe80::1]"}'),
  warnsAbout("registries[0].mirrors[0]", 'registries: [{host: docker.io, mirrors: ["https://[fe80::1]"]}]'),
  warnsAbout("api.operatorCAFrom.url", 'api: {operatorCAFrom: {url: "https://[fe80::1]/ca"}}'),
  warnsAbout(
    "wireguard[0].peers[0].endpoint",
    `wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true,
      peers: [{publicKey: "${SAMPLE_WIREGUARD_KEY}", endpoint: "[fe80::1]:51820", allowedIPs: [10.9.0.2/32]}]}]`,
  ),
  [
    "accepts IPv4 link-local and unique local servers",
    'role: single\ndns: {servers: [169.254.169.253, "fd00::53"]}\ntime: {servers: [fe80.example.net]}',
  ],
  ["refuses a DNS server with an interface", 'role: single\ndns: {servers: ["fe80::1%eno1"]}', "value dns.servers[0]"],
]);

const BACKUP = "enabled: true, recipients: [age12f8n88gmn6ej5q0cnex9q6zcr8j0dud68uexmdtkf8fcsscj75cq0ccky4]";
const toBucket = (endpoint: string, directory: string): string =>
  `backup: {${BACKUP}, volumes: {directories: ["${directory}"]},
    s3: {endpoint: "${endpoint}", bucket: shop, accessKeyId: a, secretAccessKey: b}}`;

testRuleCases([
  ...[
    ["backup.s3.endpoint", toBucket("http://s3.data.svc.cluster.local:9000", "/srv/a")],
    ["logs.upload", 'logs: {upload: "https://journal.logs.svc"}'],
    ["registries[0].mirrors[0]", 'registries: [{host: docker.io, mirrors: ["https://cache.default.svc:5000"]}]'],
    ["addons[0].chart", 'addons: [{name: a, chart: "oci://harbor.harbor.svc/a"}]'],
    ["time.servers[0]", "time: {servers: [ntp.default.svc.cluster.local]}"],
    ["proxy.http", 'proxy: {http: "http://gate.corp.local:3128"}'],
    ["time.servers[0]", "time: {servers: [NAS.local]}"],
    ["backup.volumes.directories[0]", toBucket("https://s3.example.net", "/srv/www/*")],
    ["api.operatorCAFrom.file", 'api: {operatorCAFrom: {file: "/etc/ca/*.pem"}}'],
  ].map(([path, block]): RuleCase => [`warns about an unusable ${path}`, `role: single\n${block}`, `unusable ${path}`]),
  ["accepts a .local name with dns.servers", "role: single\ntime: {servers: [dc.local]}\ndns: {servers: [192.0.2.53]}"],
  ["accepts svc in a public name", `role: single\n${toBucket("https://s3.eu.svc.example.net", "/srv/a")}`],
]);
