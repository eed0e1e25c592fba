/** `cctl cluster init` writes a commented cluster file to start from, and the schema with which editors check it. */
import { dirname, join } from "node:path";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { ignoreFutureKeys } from "../actions/keep-out-of-git.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { requireParentDirectory } from "../cli/output-file.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";

const SCHEMA_FILE_NAME = "corium.schema.json";
/** Editors resolve the schema's path from the directory of the cluster file. */
const MODELINE = `# yaml-language-server: $schema=${SCHEMA_FILE_NAME}\n`;

const TEMPLATE = `# This file describes a whole cluster. Replace the example addresses, then run:
#   cctl validate cluster.yaml
#   cctl cluster apply -f cluster.yaml
# To boot blank machines from the network, give each a mac, and add: --netboot DIR --interface NAME
# To read about a field, run for example: cctl explain all.install.disk

# Any fields of a node document, for every machine.
all:
  cluster:
    name: my-cluster
    endpoint: 192.0.2.100 # Nodes and kubectl use this address. Here it is the virtual IP below.
  install:
    disk: { type: nvme } # The system is installed on this disk. The selector must match exactly one.
  # This gives the cluster a default StorageClass. Each volume is a directory on one machine's system disk.
  volumes: {} # To use a data disk, set a path below its mountPoint: { path: /srv/data/volumes }
  backup: # The control plane and the volumes are backed up every day, encrypted to the key of "cctl backup key".
    s3:
      endpoint: https://s3.example.net
      bucket: my-backups
      accessKeyId: my-key-id
      secretAccessKeyFrom: { file: /etc/corium/secrets/s3 } # Save the secret key as secrets/s3 next to this file.
    # volumes: { path: /srv/backups } # Without a bucket, copy the volumes to a directory on a second disk.
  # Only the machines of this file reach the cluster's own ports. NodePorts and hostPorts stay open.
  # firewall:
  #   members: [192.0.2.0/24] # Without a mesh, add the machines' subnet if one of them has no fixed IP address.
  #   allow: [{ port: 443 }] # Add the ports of pods with hostNetwork.

# Fields for the roles controller and controller+worker. They override those above.
controllers:
  ha: # One controller can do without this block and cluster.endpoint. To add them later, apply with --grow.
    virtualIP: 192.0.2.100/24 # Choose an unused address in the controllers' subnet.
    # unicastPeers: auto # Use this if the network drops multicast.
  # Pods cannot be privileged or use the host, except in kube-system and in the namespaces that you list here.
  # kubernetes: { podSecurity: { exemptNamespaces: [traefik] } }
  node:
    kubelet: # Remove this for the role controller, which runs no pods.
      reserved: { memory: 1Gi } # Pods cannot use this memory, which the system and the control plane need.
      podPidsLimit: 4096 # This limits the processes and threads of each pod.

# Fields for the role worker.
workers:
  node:
    labels: { pool: general }
    kubelet:
      reserved: { memory: 512Mi }
      podPidsLimit: 4096

# Uncomment this to run Kubernetes over a WireGuard mesh. You cannot add it to a running cluster.
# mesh: { network: 10.9.0.0/24 }

# Each machine needs an address, a MAC address or both. The address says where the API is reached, and does not
# configure an interface. The MAC address is needed for booting over the network.
machines:
  - { name: controller-1, role: controller+worker, address: 192.0.2.11 }
  - { name: controller-2, role: controller+worker, address: 192.0.2.12 }
  - { name: controller-3, role: controller+worker, address: 192.0.2.13 }
  - name: worker-1
    role: worker
    address: 192.0.2.21
    # mac: "52:54:00:00:00:21"
    # document: # Fields for this machine only.
    #   install: { disk: { type: ssd } }
`;

export const clusterInitCommand: CctlCommand = {
  words: ["cluster", "init"],
  operands: "",
  summary: "Write a commented cluster file to start from, and its schema for editors",
  example: "cctl cluster init --output-file harbour.yaml",
  flags: [
    {
      name: "output-file",
      value: "FILE",
      help: "Write to FILE (default: cluster.yaml; - for standard output, without the schema)",
    },
  ],
  isStoreOptional: true,
  async run(context, { flags }) {
    const file = flags.get("output-file") ?? "cluster.yaml";
    if (file === "-") {
      context.io.out(TEMPLATE);
      return ok(cctlExitCodes.done);
    }
    if (file === "") return fail("usage", "--output-file needs a file name");
    const parent = await requireParentDirectory(context, file, "--output-file");
    if (!parent.ok) return parent;
    const written = await context.files.write(file, MODELINE + TEMPLATE, { mode: 0o644, isNew: true });
    if (!written.ok && written.error.code === "EEXIST")
      return fail("file", `${file} already exists`, { hint: "choose another name with --output-file" });
    if (!written.ok) return written;
    const schema = join(dirname(file), SCHEMA_FILE_NAME);
    await writeSchema(context, schema);
    await ignoreFutureKeys(context, dirname(file));
    if (context.output === "text")
      context.io.out(`wrote ${file}; edit it, then run: cctl cluster apply -f ${shellQuote(file)}\n`);
    else printJsonOrYaml(context, { file, schema });
    return ok(cctlExitCodes.done);
  },
};

/** Keeps an existing schema, which other files may use. A failure is only a warning, because cctl does not need the file. */
async function writeSchema({ files, io, output }: CctlContext, path: string): Promise<void> {
  const { buildDocumentJsonSchema } = await import("../../config/json-schema.ts");
  const text = `${JSON.stringify(buildDocumentJsonSchema(), null, 2)}\n`;
  const existing = await files.readText(path);
  if (existing.ok && existing.value === text) return;
  const written = await files.write(path, text, { mode: 0o644, isNew: true });
  if (!written.ok) {
    const problem = existing.ok ? `${path} differs from this release's schema, and was kept` : written.error.message;
    io.err(
      `cctl: warning: ${problem}\n  hint: to write the schema for your editor, run: cctl schema > ${shellQuote(path)}\n`,
    );
  } else if (output === "text") io.out(`wrote ${path}, with which your editor completes and checks the fields\n`);
}
