/** The names that the firewall's rules, its boot unit and its status share. */

/** Releases without a firewall keep this directory too, so the file survives a rollback and a second upgrade. */
export const FIREWALL_RULES_FILE = "/etc/corium/firewall.nft";

/** Holds the table as nft listed it right after the last load. A later listing that differs is drift. */
export const FIREWALL_LOADED_FILE = "/run/corium/firewall-loaded";

export const FIREWALL_UNIT = "corium-firewall.service";

export const FIREWALL_TABLE = "inet corium";

/** The nftables set of the TCP ports that were opened at the console. Its elements expire by themselves. */
export const RECOVERY_SET = "recovery";

export const RECOVERY_MINUTES = 15;
