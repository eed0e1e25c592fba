/** Where k0s is and what it reads; promised by k0s and by the image. */
export const K0S_BINARY = "/usr/bin/k0s";
/** A call as a plan shows it. It is made through call.ts. */
export const shownK0s = (...args: readonly string[]): readonly string[] => [K0S_BINARY, ...args];
export const K0S_CONFIG = "/etc/k0s/k0s.yaml";
export const K0S_JOIN_TOKEN = "/etc/k0s/join-token";
export const K0S_DATA = "/var/lib/k0s";
export const K0S_MANIFESTS = `${K0S_DATA}/manifests`;
/** k0s imports every file here, at its start and whenever one changes. */
export const K0S_IMAGES = `${K0S_DATA}/images`;
export const KUBELET_KUBECONFIG = `${K0S_DATA}/kubelet.conf`;
/** Only a controller has it. */
export const ADMIN_KUBECONFIG = `${K0S_DATA}/pki/admin.conf`;
export const UNIT_FOLDER = "/etc/systemd/system";

export type K0sUnit = "k0scontroller" | "k0sworker";

export const unitFile = (unit: K0sUnit): string => `${UNIT_FOLDER}/${unit}.service`;

/** What `systemctl enable` makes of WantedBy=multi-user.target. */
export const unitWant = (unit: K0sUnit): string => `${UNIT_FOLDER}/multi-user.target.wants/${unit}.service`;

/** The copy of k0s.yaml that k0s checks. In RAM and gone afterwards: it holds the secrets. */
export const VALIDATED_FILE = "/run/corium/k0s-validate.yaml";
export const VALIDATE_ARGS = ["config", "validate", "--config", VALIDATED_FILE] as const;

/** `k0s restore` unpacks its archive here. */
export const RESTORE_STAGING = `${K0S_DATA}/restore-staging`;

/** `k0s backup` copies the datastore here: into the first, unless the datastore's own directory is a mount point. */
export const BACKUP_STAGING = [K0S_DATA, `${K0S_DATA}/etcd`, `${K0S_DATA}/db`].map((path) => `${path}/backup-staging`);

/** These hold plaintext while a backup or restore runs. corium-remove-staging.service names them too. */
export const STAGING_DIRECTORIES = [RESTORE_STAGING, ...BACKUP_STAGING];
